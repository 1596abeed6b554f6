package rabbitctl

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// commonFlags are those of every command, written as in a usage text.
const commonFlags = "--node= --vhost= --timeout= --formatter= --erlang-cookie= --quiet --silent --longnames " +
	"--table-headers --no-table-headers --help --version"

var shortFlags = map[rune]string{'n': "node", 'p': "vhost", 't': "timeout", 'q': "quiet", 's': "silent", 'l': "longnames",
	'?': "help", 'h': "help", 'P': "pid", 'E': "enabled", 'e': "implicitly-enabled", 'm': "minimal", 'v': "verbose"}

const (
	defaultTimeout = 5 * time.Minute
	noTimeout      = time.Duration(math.MaxInt32) * time.Second
)

type commandLine struct {
	command string
	args    []string
	flags   map[string]string // by long name; "" for a flag without a value
	timeout time.Duration     // set by check
}

func (l *commandLine) has(flag string) bool { _, ok := l.flags[flag]; return ok }

func (l *commandLine) vhost() string {
	if l.has("vhost") {
		return l.flags["vhost"]
	}
	return "/"
}

// arg returns an optional argument, or "".
func (l *commandLine) arg(i int) string {
	if i < len(l.args) {
		return l.args[i]
	}
	return ""
}

// flagsOf returns whether each flag of the commands takes a value.
func flagsOf(commands ...command) map[string]bool {
	flags := map[string]bool{}
	for _, c := range slices.Concat(commands, []command{{usage: commonFlags}}) {
		for word := range strings.FieldsSeq(c.usage) {
			if flag, ok := strings.CutPrefix(strings.Trim(word, "[]"), "--"); ok {
				name, _, takesValue := strings.Cut(flag, "=")
				flags[name] = takesValue
			}
		}
	}
	return flags
}

// parseArgs separates the command, its arguments and flags. Flags may stand anywhere before --.
func parseArgs(args []string, commands []command) (commandLine, error) {
	l, takesValue := commandLine{flags: map[string]string{}}, flagsOf(commands...)
	for len(args) > 0 {
		arg := args[0]
		if args = args[1:]; arg == "--" {
			break
		}
		if len(arg) < 2 || arg[0] != '-' || arg[1] >= '0' && arg[1] <= '9' {
			l.args = append(l.args, arg)
			continue
		}
		flag, value, hasValue := strings.Cut(arg, "=")
		names := []string{strings.ReplaceAll(strings.TrimPrefix(flag, "--"), "_", "-")}
		if !strings.HasPrefix(flag, "--") {
			names = nil
			for _, letter := range flag[1:] {
				names = append(names, cmp.Or(shortFlags[letter], string(letter)))
			}
		}
		for _, name := range names {
			switch needsValue, known := takesValue[name]; {
			case needsValue && !hasValue && len(args) == 0:
				return l, failure{exitUsage, "--" + name + " needs a value"}
			case needsValue && !hasValue:
				l.flags[name], args = args[0], args[1:]
			case needsValue || !known || !hasValue || value == "true":
				l.flags[name] = value
			case value != "false":
				return l, failure{exitUsage, "--" + name + " takes no value"}
			case name == "table-headers":
				l.flags["no-table-headers"] = ""
			}
		}
	}
	if l.args = append(l.args, args...); len(l.args) > 0 {
		l.command, l.args = l.args[0], l.args[1:]
	}
	return l, nil
}

// check compares the command line with a command's usage.
func (l *commandLine) check(c command) error {
	allowed := flagsOf(c)
	for _, name := range slices.Sorted(maps.Keys(l.flags)) {
		if _, ok := allowed[name]; ok {
			continue
		} else if strings.Contains(c.usage, "PASSWORD") {
			return errors.New("invalid option; put -- before a password that begins with a dash")
		}
		return fmt.Errorf("invalid option %q for this command", name)
	}
	least, most := 0, 0
	for _, word := range strings.Fields(c.usage)[1:] {
		if strings.Contains(word, "--") {
			continue
		}
		most++
		if strings.Contains(word, "...") {
			most = math.MaxInt
		}
		if word[0] != '[' {
			least++
		}
	}
	l.flags["formatter"] = strings.ToLower(cmp.Or(l.flags["formatter"], "table"))
	switch {
	case len(l.args) < least:
		return errors.New("not enough arguments")
	case len(l.args) > most:
		return errors.New("too many arguments")
	case slices.ContainsFunc(l.args, func(arg string) bool { return !utf8.ValidString(arg) }):
		return errors.New("the arguments must be UTF-8 text")
	case !slices.Contains([]string{"table", "json", "csv", "pretty_table"}, l.flags["formatter"]):
		return errors.New("--formatter must be json, csv, table or pretty_table")
	}
	switch seconds, err := strconv.ParseInt(l.flags["timeout"], 10, 32); {
	case !l.has("timeout"):
		l.timeout = defaultTimeout
	case l.flags["timeout"] == "infinity" || seconds < 0:
		l.timeout = noTimeout
	case err != nil:
		return errors.New("--timeout must be a number of seconds")
	default:
		l.timeout = time.Duration(seconds) * time.Second
	}
	return nil
}
