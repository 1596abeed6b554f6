package rabbitconf

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const variablePrefix = "RABBITMQ_"

// Site is the environment of a RabbitMQ installation, which locates its files.
type Site struct {
	env       map[string]string
	etc, home string // the default directories for settings and for data
	bitnami   bitnami
}

// Locate reads the NAME=VALUE entries of environ, and then rabbitmq-env.conf.
func Locate(environ []string) (Site, error) {
	s, err := locate(environ, "/etc/rabbitmq")
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // other systems run no such containers
	s.bitnami = findBitnami("/bitnami", string(mounts))
	return s, err
}

// Beside is like Locate, for a given rabbitmq.conf whose directory has the site's other files.
func Beside(file string, environ []string) (Site, error) {
	if isDir(file) {
		return locate(environ, file)
	}
	if _, err := os.Stat(file); err != nil {
		return Site{}, err
	}
	return locate(append(environ, "RABBITMQ_CONFIG_FILE="+file), filepath.Dir(file))
}

func locate(environ []string, etc string) (Site, error) {
	s := Site{env: map[string]string{}, etc: etc, home: "/var/lib/rabbitmq"}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		s.env[name] = value
	}
	file := s.path("CONF_ENV_FILE", "rabbitmq-env.conf")
	text, err := readOptional(file)
	if err != nil {
		return s, err
	}
	assigned, err := parseAssignments(file, text, s.env)
	for _, prefix := range []string{"", variablePrefix} { // the file may omit the prefix
		for name, value := range assigned {
			s.env[prefix+name] = cmp.Or(s.env[prefix+name], value)
		}
	}
	return s, err
}

// ExportWarrenVariables adds the WARREN_ variables of rabbitmq-env.conf to the process's environment.
func (s Site) ExportWarrenVariables() (err error) {
	for name, value := range s.env {
		if strings.HasPrefix(name, "WARREN_") {
			err = cmp.Or(err, os.Setenv(name, value))
		}
	}
	return err
}

func (s Site) variable(name string) string { return s.env[variablePrefix+name] }

// path returns the path in a variable, or else that of a file in the settings directory.
func (s Site) path(variable, file string) string {
	return cmp.Or(s.variable(variable), filepath.Join(s.etc, file))
}

// KeepsUser reports whether a node that root starts stays root, even if another user owns its data.
func (s Site) KeepsUser() bool { return s.variable("KEEP_USER") == "true" }

// PIDFile returns the file that should hold the node's process ID, or "".
func (s Site) PIDFile() string { return s.variable("PID_FILE") }

// LogFile returns the file for the log of a node that runs in the background.
func (s Site) LogFile() string {
	dir := cmp.Or(s.variable("LOG_BASE"), "/var/log/rabbitmq")
	if s.variable("LOG_BASE") == "" && (!isDir(dir) || s.variable("MNESIA_BASE")+s.variable("MNESIA_DIR") != "") {
		dir = filepath.Dir(s.DataDir())
	}
	return filepath.Join(dir, s.NodeName()+".log")
}

// GivenNodeName returns the node's name as configured, or "".
func (s Site) GivenNodeName() string { return s.variable("NODENAME") }

// NodeName returns the node's name as NAME@HOST.
func (s Site) NodeName() string {
	name, host, _ := strings.Cut(s.GivenNodeName(), "@")
	return cmp.Or(name, "rabbit") + "@" + cmp.Or(host, shortHostName())
}

// IsNode reports whether given, which may lack its host, refers to the node of this host called name.
func IsNode(given, name string) bool {
	given, host, _ := strings.Cut(given, "@")
	name, ownHost, _ := strings.Cut(name, "@")
	full, _ := os.Hostname()
	return given == name && slices.ContainsFunc([]string{"", ownHost, "localhost", "127.0.0.1", full, shortHostName()},
		func(local string) bool { return strings.EqualFold(host, local) })
}

func shortHostName() string {
	name, _ := os.Hostname()
	name, _, _ = strings.Cut(name, ".")
	return cmp.Or(name, "localhost")
}

// parseAssignments reads rabbitmq-env.conf. RabbitMQ runs that file in a shell. Warren does not,
// because root's rabbitmqctl would then run a file that the node's user may be able to change.
func parseAssignments(file, text string, env map[string]string) (map[string]string, error) {
	assigned, work := map[string]string{}, 0
	host, _ := os.Hostname()
	lookup := func(name string) string {
		name, fallback, _ := strings.Cut(name, ":-")
		if name == "HOSTNAME" {
			fallback = shortHostName()
		}
		value := cmp.Or(assigned[name], env[name], fallback)
		work += len(value)
		if work > maxBytes || !isWord(name, "") {
			work = maxBytes + 1
			return ""
		}
		return value
	}
	commands := strings.NewReplacer("`hostname`", host, "$(hostname)", host,
		"`hostname -s`", shortHostName(), "$(hostname -s)", shortHostName())
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), "export "))
		if line == "" || line[0] == '#' || strings.HasPrefix(line, "ulimit ") {
			continue
		}
		name, word, found := strings.Cut(line, "=")
		value, ok := shellWord(commands.Replace(word), lookup)
		if !found || !ok || !isWord(name, "") || work > maxBytes {
			return nil, fmt.Errorf("%s:%d: Warren does not run this file in a shell; write the line as NAME=VALUE", file, i+1)
		}
		assigned[name] = value
	}
	return assigned, nil
}

// shellWord evaluates a word with quotes and variables, which a comment may follow.
func shellWord(text string, lookup func(name string) string) (value string, ok bool) {
	var out strings.Builder
	for text != "" && text[0] != ' ' && text[0] != '\t' {
		first, part, special := text[:1], "", "`\\"
		if first == "'" || first == `"` {
			if part, text, ok = strings.Cut(text[1:], first); !ok {
				return "", false
			}
		} else {
			end := strings.IndexAny(text, " \t'\"")
			if end < 0 {
				end = len(text)
			}
			part, text, special = text[:end], text[end:], special+";&|<>()"
		}
		if first != "'" {
			if strings.ContainsAny(part, special) || strings.Contains(part, "$(") || strings.LastIndex(part, "${") > strings.LastIndex(part, "}") {
				return "", false
			}
			part = os.Expand(part, lookup)
		}
		out.WriteString(part)
	}
	return out.String(), withoutComment(text) == ""
}
