package cli

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/host/units"
)

// valueMappers replaces the Kong decoders that misread input: they parse 010 as octal and treat a
// missing string as empty. Integer fields tagged type:"size" accept units.
func valueMappers() []kong.Option {
	options := []kong.Option{
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), textMapper(setDuration)),
		kong.NamedMapper("size", textMapper(setSize)),
	}
	for kind := reflect.Int; kind <= reflect.Uint64; kind++ {
		options = append(options, kong.KindMapper(kind, textMapper(setInteger)))
	}
	return options
}

// popText returns the next value byte for byte.
func popText(ctx *kong.DecodeContext) (string, error) {
	token := ctx.Scan.Pop()
	if token.IsEOL() {
		return "", errors.New("the value is missing")
	}
	return token.String(), nil
}

// decodeString decodes a string flag and lower-cases enum values. It rejects invalid UTF-8 unless
// the field is tagged binary.
func decodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popText(ctx)
	switch {
	case err != nil:
		return err
	case text == "" && ctx.Value.Tag.Has("nonempty"):
		return errors.New("the value is empty; give a value or omit the flag")
	case !utf8.ValidString(text) && !ctx.Value.Tag.Has("binary"):
		return errors.New("the value is not valid UTF-8")
	case ctx.Value.Enum != "":
		text = strings.ToLower(text)
	}
	target.SetString(text)
	return nil
}

func textMapper(set func(target reflect.Value, text string) error) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		text, err := popText(ctx)
		if err != nil {
			return err
		}
		return set(target, text)
	}
}

func setInteger(target reflect.Value, text string) error {
	if target.CanUint() {
		n, err := units.Uint(text, target.Type().Bits())
		target.SetUint(n)
		return err
	}
	n, err := units.Int(text, target.Type().Bits())
	target.SetInt(n)
	return err
}

func setSize(target reflect.Value, text string) error {
	n, err := units.Size(text)
	if err == nil && setInteger(target, strconv.FormatInt(n, 10)) != nil {
		return fmt.Errorf("%q is too large", text)
	}
	return err
}

func setDuration(target reflect.Value, text string) error {
	d, err := units.Duration(text)
	target.SetInt(int64(d))
	return err
}
