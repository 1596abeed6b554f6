package config

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func parseValid(t *testing.T, args ...string) *Serve {
	t.Helper()
	s := parse(t, args...)
	if p := s.Problems(); len(p) > 0 {
		t.Fatalf("%q: %q", args, p)
	}
	return s
}

func TestYAMLTextIsKeptAsTyped(t *testing.T) {
	for _, text := range []string{"012345", "1.10", "010", "0x1F", "1e3", "1_000", "True", "2024-01-02", "123456789012345678901234"} {
		s := parseValid(t, "--config", write(t, "a.yaml", "default-password: &p "+text+"\nnode-id: *p\nloopback-users: [*p, "+text+"]\n"))
		if s.DefaultPassword != text || s.NodeID != text || !slices.Equal(s.LoopbackUsers, []string{text, text}) {
			t.Errorf("%s: password %s, id %s, users %s", text, s.DefaultPassword, s.NodeID, s.LoopbackUsers)
		}
	}
}

func TestTextThatWouldChangeNeedsQuotes(t *testing.T) {
	for name, values := range map[string][]string{
		"a.toml": {"= 1.10", "= 0x1F", "= 1_000", "= +5", "= 1e3", "= 2024-01-02"},
		"a.yaml": {": null", ": [abc]", ": !abc def", ": &a [*a]"},
	} {
		for _, value := range values {
			p := parse(t, "--config", write(t, name, "default-password"+value)).Problems()
			if len(p) != 1 || !strings.Contains(p[0], "default-password") || !strings.Contains(p[0], "put it in quotes") {
				t.Errorf("%s %s: %q", name, value, p)
			}
		}
	}
}

func TestBooleansNeedNoQuotes(t *testing.T) {
	for name, content := range map[string]string{
		"a.toml": "no-links = true\nstrict-ipv4 = false\n",
		"a.yaml": "no-links: true\nstrict-ipv4: false\n",
	} {
		if s := parseValid(t, "--config", write(t, name, content)); !s.NoLinks || s.StrictIPv4 {
			t.Errorf("%s: no-links is %v, and strict-ipv4 %v", name, s.NoLinks, s.StrictIPv4)
		}
	}
}

func TestFileSpellings(t *testing.T) {
	const toml = "node-id = 7 # seven\r\ncollect_records = 1_0\r\nIndex-Memory-Messages = 2e6\r\n"
	for name, content := range map[string]string{
		"a.TOML":     "\ufeff" + toml,
		"utf16.toml": "\xff\xfe" + strings.Join(strings.Split(toml, ""), "\x00") + "\x00",
		"a.YML":      "---\nnode-id: 7\n<<: {collect-records: 010}\nindex-memory-messages: 2e+06\n---\n",
	} {
		s := parseValid(t, "--config", write(t, name, content))
		if s.NodeID != "7" || s.CollectRecords.N != 10 || s.IndexMemoryMessages.N != 2e6 || strings.Contains(strings.Join(s.Warnings(), ""), name) {
			t.Errorf("%s: %+v", name, s)
		}
	}
	if empty := write(t, "a.yaml", ""); !slices.Contains(parseValid(t, "--config", empty).Warnings(), empty+": the file is empty") {
		t.Error("no warning of an empty file")
	}
	for content, want := range map[string]string{
		"node-id: a\nnode_id: b":            "more than once",
		"node-id: a\nnode-id: b":            "already defined",
		"default-password: #x":              "has no value",
		"collect-records: 2.000":            "not a whole number",
		strings.Repeat("#", maxFileBytes+1): "limit of 1 MiB",
	} {
		if p := parse(t, "--config", write(t, "a.yaml", content)).Problems(); len(p) != 1 || !strings.Contains(p[0], want) {
			t.Errorf("%.30q: %q", content, p)
		}
	}
}

func TestValueSpellings(t *testing.T) {
	s := parseValid(t, "--snapshot-log-bytes=2Gi", "--min-disk-free=1mb", "--snapshot-age=1d", "--consumer-timeout=30min",
		"--log-level=INFO", "--log-format=JSON", "--timing=Fast", "--loopback-users=guest, admin")
	if s.SnapshotLogBytes.Bytes != 2<<30 || s.MinDiskFree.Bytes != 1e6 || s.SnapshotAge.Duration != 24*time.Hour ||
		s.ConsumerTimeout.Duration != 30*time.Minute || s.LogLevel != "info" || s.LogFormat != "json" || s.Timing != "fast" ||
		!slices.Equal(s.LoopbackUsers, []string{"guest", "admin"}) {
		t.Errorf("%+v", s)
	}
}

func TestAutoSelectsTheDefault(t *testing.T) {
	t.Setenv("WARREN_SNAPSHOT_RATE", "AUTO")
	s := parseValid(t, "--min-disk-free", "auto", "--huge-pages=Auto", "--config", write(t, "a.yaml", "segment-size: auto"))
	if c := s.Config(nil, ""); c.MinDiskFree != 200<<20 || c.Cluster.SnapshotRate != 100<<20 || c.Cluster.SegmentBytes != 64<<20 || !s.HugePages.Auto {
		t.Errorf("%+v", s)
	}
}

func TestIgnoredSettingsAreNamed(t *testing.T) {
	for name, value := range map[string]string{"WARREN_DEFAULT_USR": "secret", "WARREN_AMQP_PORT": "5673",
		"WARREN_SERVICE_HOST": "10.0.0.1", "WARREN_PORT": "tcp://10.0.0.1:5672", "WARREN_PORT_5672_TCP_PROTO": "tcp"} {
		t.Setenv(name, value)
	}
	s := parseValid(t, "--config", write(t, "a.yaml", "node-id: a\n---\ndefault-password: secret\n---\n[\n"))
	all := strings.Join(s.Warnings(), "\n")
	for text, want := range map[string]bool{
		"WARREN_DEFAULT_USR is ignored; did you mean WARREN_DEFAULT_USER?": true,

		"WARREN_AMQP_PORT": true, "document 2 is ignored": true, "default-password": true, "document 3": true,
		"secret": false, "WARREN_SERVICE": false, "WARREN_PORT": false,
	} {
		if strings.Contains(all, text) != want {
			t.Errorf("%q should appear: %v\n%s", text, want, all)
		}
	}
}

// FuzzFileFormats checks that every file yields either values or an error, and never a panic.
func FuzzFileFormats(f *testing.F) {
	for _, seed := range []string{"a: &x [010, *x]\n---\nb: 1", "a = [1.10, 'b']\n'c' = 7"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, source []byte) {
		for _, parse := range []func([]byte) (document, error){parseTOML, parseYAML} {
			if d, err := parse(source); (err == nil) != (d.values != nil) {
				t.Errorf("values %v with error %v", d.values, err)
			}
		}
	})
}
