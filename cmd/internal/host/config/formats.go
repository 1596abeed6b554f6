package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/BurntSushi/toml"
	"go.yaml.in/yaml/v3"
)

// document is the content of a settings file, whatever its format.
type document struct {
	values   map[string]fileValue
	warnings []string
}

// fileValue is the value of one key.
type fileValue struct {
	kind  valueKind
	text  string   // for a scalar or a reformatted number
	items []string // for a list
	line  int      // 0 if unknown
}

type valueKind int

const (
	unsupported valueKind = iota // a table, a TOML date, a custom YAML tag
	scalar                       // a single value, spelled exactly as in the file
	reformatted                  // a number whose original spelling in the file was lost
	list
	null
)

// listOf returns a list if all elements are scalars.
func listOf[T any](elements []T, convert func(T) fileValue) fileValue {
	v := fileValue{kind: list}
	for _, e := range elements {
		item := convert(e)
		if item.kind != scalar {
			return fileValue{}
		}
		v.items = append(v.items, item.text)
	}
	return v
}

// parseYAML reads the first document and warns of later ones that are not empty.
func parseYAML(source []byte) (document, error) {
	decoder := yaml.NewDecoder(bytes.NewReader(source))
	var first map[string]yaml.Node
	if err := decoder.Decode(&first); err != nil && !errors.Is(err, io.EOF) {
		return document{}, yamlError(err, source)
	}
	d := document{values: map[string]fileValue{}}
	for key, node := range first {
		v := yamlValue(&node)
		v.line = node.Line
		d.values[key] = v
	}
	for number := 2; ; number++ {
		var ignored map[string]yaml.Node
		switch err := decoder.Decode(&ignored); {
		case errors.Is(err, io.EOF):
			return d, nil
		case err != nil:
			d.warnings = append(d.warnings, fmt.Sprintf("everything from YAML document %d on is ignored: %v",
				number, yamlError(err, source)))
			return d, nil
		case len(ignored) > 0:
			keys := slices.DeleteFunc(slices.Sorted(maps.Keys(ignored)), func(key string) bool {
				node := ignored[key]
				return !isQuotable(key, yamlValue(&node))
			})
			d.warnings = append(d.warnings, fmt.Sprintf("YAML document %d is ignored; remove the --- before it to apply %v",
				number, keys))
		}
	}
}

func yamlValue(node *yaml.Node) fileValue {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if node.Kind == yaml.SequenceNode {
		return listOf(node.Content, yamlScalar)
	}
	return yamlScalar(node)
}

// yamlScalar decodes into a string, which keeps 012345 and 1.10 as they were typed.
func yamlScalar(node *yaml.Node) fileValue {
	switch node.ShortTag() {
	case "!!null":
		return fileValue{kind: null}
	case "!!str", "!!int", "!!float", "!!bool", "!!timestamp", "!!binary":
		if v := (fileValue{kind: scalar}); node.Decode(&v.text) == nil {
			return v
		}
	}
	return fileValue{}
}

func parseTOML(source []byte) (document, error) {
	var table map[string]any
	if err := toml.Unmarshal(source, &table); err != nil {
		return document{}, tomlError(err)
	}
	// The decoder does not keep the spelling of numbers, so it is looked up in the source.
	spelling := map[string]string{}
	for _, m := range tomlAssignment.FindAllSubmatch(source, -1) {
		spelling[string(m[1])] = string(m[2])
	}
	d := document{values: map[string]fileValue{}}
	for key, decoded := range table {
		v := tomlValue(decoded)
		if v.kind == reformatted && spelling[key] == v.text {
			v.kind = scalar
		}
		d.values[key] = v
	}
	return d, nil
}

var tomlAssignment = regexp.MustCompile(`(?m)^[ \t]*["']?([\w-]+)["']?[ \t]*=[ \t]*([^\s#]+)`)

func tomlValue(decoded any) fileValue {
	switch v := decoded.(type) {
	case string:
		return fileValue{kind: scalar, text: v}
	case bool:
		return fileValue{kind: scalar, text: strconv.FormatBool(v)}
	case int64:
		return fileValue{kind: reformatted, text: strconv.FormatInt(v, 10)}
	case float64:
		return fileValue{kind: reformatted, text: strconv.FormatFloat(v, 'f', -1, 64)}
	case []any:
		return listOf(v, tomlValue)
	}
	return fileValue{}
}
