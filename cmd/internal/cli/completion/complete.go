package completion

import (
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Kind tells a shell where the candidates come from.
type Kind string

// The values of Kind.
const (
	Words     Kind = "words" // Result.Candidates
	File      Kind = "file"
	Directory Kind = "directory"
)

// Candidate is a possible word.
type Candidate struct{ Word, Help string }

// Result is what can complete a word. For --flag=value, it completes only the value.
type Result struct {
	Kind       Kind
	Candidates []Candidate
}

// String returns the result as the scripts read it: a line with the kind, then one line for each
// candidate, with a tab before its help.
func (r Result) String() string {
	lines := []string{string(r.Kind)}
	for _, c := range r.Candidates {
		summary, _, _ := strings.Cut(strings.Join(strings.Fields(c.Help), " "), ". ")
		lines = append(lines, strings.TrimSuffix(c.Word+"\t"+strings.TrimSuffix(summary, "."), "\t"))
	}
	return strings.Join(lines, "\n") + "\n"
}

// Complete completes the last of the words that follow the program's name.
func Complete(root *kong.Node, words []string) Result {
	p, current := position{command: root}, ""
	if n := len(words); n > 0 {
		words, current = words[:n-1], words[n-1]
	}
	for _, word := range words {
		p.advance(word)
	}
	var r Result
	switch name, value, assigns := strings.Cut(current, "="); {
	case p.pending != nil:
		r = flagValues(p.pending)
	case p.isFlag(current) && assigns:
		r, current = flagValues(p.flag(name)), value
	case p.isFlag(current):
		r = p.flagNames()
	default:
		r = p.arguments()
	}
	r.Candidates = slices.DeleteFunc(r.Candidates, func(c Candidate) bool { return !strings.HasPrefix(c.Word, current) })
	return r
}

// position is a place in a command line.
type position struct {
	command    *kong.Node
	positional int        // number of arguments so far
	pending    *kong.Flag // the flag whose value comes next
	flagsEnded bool       // after --
}

func (p *position) isFlag(word string) bool { return !p.flagsEnded && strings.HasPrefix(word, "-") }

func (p *position) advance(word string) {
	child := slices.IndexFunc(p.command.Children, func(c *kong.Node) bool {
		return c.Name == word || slices.Contains(c.Aliases, word)
	})
	switch {
	case p.pending != nil:
		p.pending = nil
	case word == "--" && !p.flagsEnded:
		p.flagsEnded = true
	case p.isFlag(word) && word != "-":
		if f := p.flag(word); f != nil && !f.IsBool() && !f.IsCounter() {
			p.pending = f
		}
	case child >= 0 && p.positional == 0:
		p.command = p.command.Children[child]
	default:
		p.positional++
	}
}

// flags returns the visible flags of the command, its parents and its default subcommand.
func (p *position) flags() []*kong.Flag {
	if p.command.DefaultCmd != nil {
		return slices.Concat(p.command.DefaultCmd.AllFlags(true)...)
	}
	return slices.Concat(p.command.AllFlags(true)...)
}

// flag returns the flag that is spelled as word, or nil.
func (p *position) flag(word string) *kong.Flag {
	for _, f := range p.flags() {
		if word == "--"+f.Name || f.Short != 0 && word == "-"+string(f.Short) {
			return f
		}
	}
	return nil
}

func (p *position) flagNames() Result {
	r := Result{Kind: Words}
	for _, f := range p.flags() {
		r.Candidates = append(r.Candidates, Candidate{"--" + f.Name, f.Help})
		if f.Tag.Negatable != "" {
			r.Candidates = append(r.Candidates, Candidate{"--no-" + f.Name, "The opposite of --" + f.Name})
		}
	}
	return r
}

// arguments returns the subcommands or the values of the next argument.
func (p *position) arguments() Result {
	if all := p.command.Positional; len(all) > 0 {
		if arg := all[min(p.positional, len(all)-1)]; p.positional < len(all) || arg.IsCumulative() {
			return values(arg, "")
		}
	}
	r := Result{Kind: Words}
	for _, c := range p.command.Children {
		if !c.Hidden && p.positional == 0 {
			r.Candidates = append(r.Candidates, Candidate{c.Name, c.Help})
		}
	}
	return r
}

func flagValues(f *kong.Flag) Result {
	if f == nil {
		return Result{Kind: Words}
	}
	return values(f.Value, f.PlaceHolder)
}

// These match the name, placeholder or Kong type of a value that is a path.
var (
	directoryValue = regexp.MustCompile(`(?i)\b(existing)?dir\b`)
	fileValue      = regexp.MustCompile(`(?i)\b((existing)?file|path)\b`)
)

func values(v *kong.Value, placeholder string) Result {
	r := Result{Kind: Words}
	for word := range strings.SplitSeq(v.Enum+","+v.Tag.Get("values"), ",") {
		if word = strings.TrimSpace(word); word != "" {
			r.Candidates = append(r.Candidates, Candidate{Word: word})
		}
	}
	switch about := v.Name + " " + placeholder + " " + v.Tag.Type; {
	case len(r.Candidates) > 0:
	case directoryValue.MatchString(about):
		r.Kind = Directory
	case fileValue.MatchString(about):
		r.Kind = File
	}
	return r
}
