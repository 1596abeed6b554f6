package rabbitadmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// syntax describes one version of the program.
type syntax struct {
	version  int
	options  string // see parameters
	commands []command
}

type command struct {
	names   string // separated by a comma and a space
	request string // the method and the path, in which {KEY} stands for a field
	fields  string // see parameters
	run     func(*call) error
}

// Version 1 takes these fields without their names.
const (
	fileOperand    = "FILE"
	columnsOperand = "COLUMN..."
)

// parameter is an option of the program, or a field of a command.
type parameter struct {
	key        string
	spellings  []string
	fallback   string
	takesValue bool
	optional   bool
}

// parameters reads words of the form KEY:NAME|NAME=DEFAULT, which are in brackets if optional. The key
// defaults to the first name. A word without an equals sign is a switch.
func parameters(text string) (list []parameter) {
	for word := range strings.FieldsSeq(text) {
		p := parameter{optional: word[0] == '['}
		word, p.fallback, p.takesValue = strings.Cut(strings.Trim(word, "[]"), "=")
		key, names, renamed := strings.Cut(word, ":")
		if !renamed {
			names = word
			key, _, _ = strings.Cut(word, "|")
		}
		p.key, p.spellings = key, strings.Split(names, "|")
		list = append(list, p)
	}
	return list
}

func flagOf(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + strings.ReplaceAll(name, "_", "-")
}

func (p parameter) flags() (list []string) {
	for _, name := range p.spellings {
		list = append(list, flagOf(name))
	}
	return list
}

func (p parameter) usage(asFlag bool) string {
	text := p.spellings[0]
	if asFlag {
		text = strings.Join(p.flags(), "|")
	}
	if p.takesValue {
		text += "=" + p.fallback
	}
	return text
}

type commandLine struct {
	version         int
	command         command           // zero until the words name one
	words           []string          // the command's name as given
	options, fields map[string]string // by key; "true" for a switch
}

func (l *commandLine) isOn(option string) bool { return strings.EqualFold(l.options[option], "true") }
func (l *commandLine) hasCommand() bool        { return l.command.run != nil }

// parseArgs reads a command line of either version. The error is that of the version which got further.
func parseArgs(args []string) (commandLine, error) {
	if slices.ContainsFunc(args, func(arg string) bool { return !utf8.ValidString(arg) }) {
		return commandLine{}, errors.New("the arguments must be UTF-8 text; pass a binary payload on standard input")
	}
	first, err1 := version1().parse(args)
	second, err2 := version2().parse(args)
	switch {
	case second.hasCommand() && first.hasCommand() && len(second.words) > len(first.words): // such as export definitions
		return second, err2
	case err1 == nil:
		return first, nil
	case err2 == nil, second.hasCommand() && len(first.fields) == 0, !first.hasCommand() && len(second.words) > len(first.words):
		return second, err2
	}
	return first, err1
}

func (s syntax) parse(args []string) (l commandLine, err error) {
	l = commandLine{version: s.version, options: map[string]string{}, fields: map[string]string{}}
	for flagsEnded := false; len(args) > 0 && err == nil && !l.isOn("help"); {
		arg := args[0]
		args = args[1:]
		switch {
		case arg == "--" && !flagsEnded:
			flagsEnded = true
		case len(arg) > 1 && arg[0] == '-' && !flagsEnded:
			args, err = s.readFlag(&l, arg, args)
		case l.hasCommand():
			err = l.readOperand(arg)
		case arg == "help":
			l.options["help"] = "true"
		default:
			err = s.readWord(&l, arg)
		}
	}
	switch {
	case err == nil && (l.isOn("help") || l.isOn("version")):
		return l, nil
	case err == nil && !l.hasCommand():
		err = unknownCommand(l.words)
	case err == nil:
		err = l.completeFields()
	}
	if err != nil && l.hasCommand() {
		err = fmt.Errorf("%w\nUsage: %s %s", err, Program, s.usage(l.command))
	}
	return l, err
}

func (s syntax) readWord(l *commandLine, word string) error {
	l.words = append(l.words, word)
	for _, c := range s.commands {
		for name := range strings.SplitSeq(c.names, ", ") {
			if slices.Equal(strings.Fields(name), l.words) {
				l.command = c
				return nil
			}
		}
	}
	if len(l.words) > 1 {
		return unknownCommand(l.words)
	}
	return nil
}

// readFlag reads one flag, and returns the remaining arguments. In version 2, a command's flags hide the
// options of the same name.
func (s syntax) readFlag(l *commandLine, arg string, rest []string) ([]string, error) {
	flag, value, hasValue := strings.Cut(arg, "=")
	isShort := arg[1] != '-'
	if isShort && (s.version == 1 || len(flag) != 2) {
		flag, value, hasValue = arg[:2], arg[2:], len(arg) > 2
	}
	isNamed := func(p parameter) bool { return slices.Contains(p.flags(), flag) }
	list, values := parameters(l.command.fields), l.fields
	if s.version == 1 || !slices.ContainsFunc(list, isNamed) {
		list, values = parameters(s.options), l.options
	}
	i := slices.IndexFunc(list, isNamed)
	switch {
	case i < 0:
		return nil, fmt.Errorf("the option %q is not supported here; %s help lists the options", flag, Program)
	case !list[i].takesValue && !hasValue:
		value = "true"
	case !list[i].takesValue && isShort && value != "" && value[0] != '-': // further short flags follow
		value, rest = "true", append([]string{"-" + value}, rest...)
	case !list[i].takesValue:
		return nil, fmt.Errorf("%s takes no value", flag)
	case !hasValue && len(rest) == 0:
		return nil, fmt.Errorf("%s needs a value", flag)
	case !hasValue:
		value, rest = rest[0], rest[1:]
	}
	values[list[i].key] = value
	return rest, nil
}

// readOperand does not quote an argument without a name, which may be part of a password.
func (l *commandLine) readOperand(arg string) error {
	name, value, isPair := strings.Cut(arg, "=")
	if l.version == 2 {
		return errors.New("an argument has no flag before it; write --NAME VALUE")
	}
	for _, p := range parameters(l.command.fields) {
		switch spelling := p.spellings[0]; {
		case spelling == columnsOperand:
			l.fields[p.key] = strings.TrimPrefix(l.fields[p.key]+","+arg, ",")
		case spelling == fileOperand && len(l.fields) == 0:
			l.fields[p.key] = arg
		case spelling == name && isPair && p.takesValue:
			l.fields[p.key] = value
		default:
			continue
		}
		return nil
	}
	if isPair {
		return fmt.Errorf("this command has no argument %q", name)
	}
	return errors.New("too many arguments, or one that is not written as NAME=VALUE")
}

func (l *commandLine) completeFields() error {
	for _, p := range parameters(l.command.fields) {
		switch _, given := l.fields[p.key]; {
		case given:
		case !p.optional:
			return fmt.Errorf("%s is missing", p.usage(l.version == 2))
		case p.fallback != "":
			l.fields[p.key] = strings.Trim(p.fallback, "'")
		}
	}
	return nil
}

func unknownCommand(words []string) error {
	name, advice := strings.Join(words, " "), "use rabbitmqctl, the warren command or the management API"
	switch {
	case name == "":
		return errors.New("no command was given; " + Program + " help lists the commands")
	case strings.Contains(name, "shovel"), strings.Contains(name, "federation"):
		advice = "use declare parameter with the component shovel or federation-upstream"
	case strings.Contains(name, "policies"):
		advice = "use list policies, and declare the whole policy again"
	case strings.Contains(name, "rebalance"):
		advice = "remove it, because all queues have the same leader"
	}
	return fmt.Errorf("the command %q is not part of Warren's %s; %s, or see %[2]s help", name, Program, advice)
}
