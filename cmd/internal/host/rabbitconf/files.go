package rabbitconf

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Limits on all settings files together.
const (
	maxBytes = 1 << 20
	maxFiles = 256
)

// readText reads a file of UTF-8, or of UTF-16 with a byte order mark. Its lines may end in any way.
func readText(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(transform.NewReader(f, unicode.BOMOverride(transform.Nop)), maxBytes+1))
	if len(data) > maxBytes {
		return "", fmt.Errorf("%s is larger than the limit of %d MiB", path, maxBytes>>20)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)), err
}

// readOptional is like readText, but a missing file is empty.
func readOptional(path string) (string, error) {
	text, err := readText(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return text, err
}

// exists also reports true for a path that cannot be examined, so that reading it gives the error.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// Config is the content of a site's settings files.
type Config struct {
	Files []string // in the order in which they were read

	site    Site
	entries map[string]entry // the last one of each key
	keys    []string         // in the order of their first appearance
	notes   []Note
	bytes   int
}

// ReadConfig reads rabbitmq.conf or rabbitmq.config, conf.d, advanced.config and the variables. A later
// setting overrides an earlier one.
func (s Site) ReadConfig() (*Config, error) {
	c := &Config{site: s, entries: map[string]entry{}}
	main := s.path("CONFIG_FILE", "rabbitmq")
	classic := strings.TrimSuffix(main, ".config") + ".config"
	classicText, err := readOptional(classic)
	if err != nil {
		return nil, err
	}
	if (!exists(main) || isDir(main)) && filepath.Ext(main) != ".conf" {
		main += ".conf"
	}
	if term := erlangTerm(classicText); term != "" && term != "[]." || main == classic {
		if main != classic && exists(main) {
			c.notes = append(c.notes, Note{Where: main, Reason: "ignored, as by RabbitMQ, because " + classic + " exists"})
		}
	} else if exists(main) {
		if err := c.read(main); err != nil {
			return nil, err
		}
	} else if s.variable("CONFIG_FILE") != "" {
		c.notes = append(c.notes, Note{Where: "RABBITMQ_CONFIG_FILE", Reason: main + " does not exist"})
	}
	others := s.path("CONFIG_FILES", "conf.d/*.conf")
	if isDir(others) {
		others = filepath.Join(others, "*")
	}
	if err := c.readMatches(others); err != nil {
		return nil, err
	}
	if err := c.expand(); err != nil {
		return nil, err
	}
	for _, path := range []string{classic, strings.TrimSuffix(s.path("ADVANCED_CONFIG_FILE", "advanced"), ".config") + ".config"} {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		text, err := c.counted(path)
		if err == nil {
			err = c.readErlang(path, text)
		}
		if err != nil {
			return nil, err
		}
	}
	c.readVariables()
	return c, c.readBitnami()
}

func (c *Config) readMatches(pattern string) error {
	if _, err := os.ReadDir(filepath.Dir(pattern)); errors.Is(err, fs.ErrPermission) { // Glob ignores this
		return err
	}
	paths, err := filepath.Glob(pattern)
	for _, path := range paths {
		if err == nil && !isDir(path) {
			err = c.read(path)
		}
	}
	return err
}

// counted reads a file within the limits.
func (c *Config) counted(path string) (string, error) {
	text, err := readText(path)
	c.Files, c.bytes = append(c.Files, path), c.bytes+len(text)
	if len(c.Files) > maxFiles || c.bytes > maxBytes {
		return "", fmt.Errorf("%s: the settings exceed %d files or %d MiB; check for a circular include", path, maxFiles, maxBytes>>20)
	}
	return text, err
}

func (c *Config) read(path string) error {
	text, err := c.counted(path)
	if err != nil {
		return err
	}
	list, err := parse(path, text)
	for _, e := range list {
		if err == nil {
			err = c.add(e, filepath.Dir(path))
		}
	}
	return err
}

// add records an entry of a file in dir, and reads the files that it refers to.
func (c *Config) add(e entry, dir string) error {
	resolve := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(dir, path)
	}
	switch file, fromFile := strings.CutPrefix(e.value, "$(<"); {
	case e.key == "" && strings.Contains(e.value, "*"):
		return c.readMatches(resolve(e.value))
	case e.key == "":
		return c.read(resolve(e.value))
	case fromFile && strings.HasSuffix(file, ")"):
		text, err := c.counted(resolve(strings.TrimSpace(strings.TrimSuffix(file, ")"))))
		if err != nil {
			return fmt.Errorf("%s: %w", e.where, err)
		}
		e.value = strings.TrimRight(text, "\n")
	}
	c.put(e)
	return nil
}

func (c *Config) put(e entry) {
	if _, repeated := c.entries[e.key]; !repeated {
		c.keys = append(c.keys, e.key)
	}
	c.entries[e.key] = e
}

// expand resolves references.
func (c *Config) expand() (err error) {
	x, expanded := expander{entries: c.entries, env: c.site.env}, map[string]entry{}
	for _, key := range c.keys {
		e := c.entries[key]
		if e.value, err = x.expand(e.value, 0); err != nil {
			return fmt.Errorf("%s: %s: %w", e.where, key, err)
		}
		expanded[key] = e
	}
	c.entries = expanded
	return nil
}

// readVariables applies the variables that override keys.
func (c *Config) readVariables() {
	c.readErlangArguments()
	for _, name := range []string{"DEFAULT_USER", "DEFAULT_PASS", "DEFAULT_VHOST"} {
		if value := c.site.variable(name); value != "" {
			c.put(entry{strings.ToLower(name), value, variablePrefix + name})
		}
	}
}
