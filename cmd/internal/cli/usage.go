package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// unknownShortFlag matches Kong's error, which suggests -h for any letter.
var unknownShortFlag = regexp.MustCompile(`^unknown flag -(\w)(,|$)`)

// flagForArgument names, by command, the flag whose value users tend to give as an argument.
var flagForArgument = map[string]string{
	"backup create": "to", "restore": "from", "move": "to", "publish": "body", "bind": "key", "unbind": "key",
	"archive run": "to", "recover": "data-dir", "serve": "config", "doctor": "config",
}

// explainUsage adds the likely intention to an error from parsing the command line.
func explainUsage(err error) error {
	failed, ok := errors.AsType[*kong.ParseError](err)
	if !ok || failed.Context == nil {
		return err
	}
	if advice := adviseCommand(failed); advice != "" {
		cause, _, _ := strings.Cut(err.Error(), ", did you mean")
		return fmt.Errorf("%s, %s", cause, advice)
	}
	command := strings.TrimPrefix(parsedCommand(err), "warren ")
	if m := unknownShortFlag.FindStringSubmatch(err.Error()); m != nil {
		return explainShortFlag(m[1], command, failed.Context.Flags())
	}
	value, unexpected := strings.CutPrefix(err.Error(), "unexpected argument ")
	flag := flagForArgument[command]
	given := slices.ContainsFunc(failed.Context.Args, func(arg string) bool { return strings.HasPrefix(arg, "--"+flag) })
	if unexpected && flag != "" && !given && !strings.Contains(value, "did you mean") {
		return fmt.Errorf("%w, did you mean %q?", err, "--"+flag+" "+value)
	}
	return err
}

func explainShortFlag(letter, command string, flags []*kong.Flag) error {
	if strings.Contains("0123456789", letter) {
		if command == "set limit" {
			return errNegativeLimit
		}
		return fmt.Errorf("unknown flag -%s; put -- before arguments that begin with a hyphen", letter)
	}
	var names, similar []string
	for _, f := range flags {
		// rabbitmqctl selects the virtual host with -p.
		if !f.Hidden && strings.EqualFold(f.Name[:1], letter) || letter == "p" && f.Name == "vhost" {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if first, _, compound := strings.Cut(name, "-"); !compound || !slices.Contains(names, first) {
			similar = append(similar, `"--`+name+`"`)
		}
	}
	if len(similar) == 0 {
		return fmt.Errorf("unknown flag -%s", letter)
	}
	return fmt.Errorf("unknown flag -%s, did you mean %s?", letter, strings.Join(similar, " or "))
}
