package config

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"
)

// Reference returns the page docs/configuration.md.
func Reference() (string, error) {
	var s Serve
	parser, err := kong.New(&s)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(`# Configuration

Written by ` + "`go generate ./cmd/internal/config`" + ` from the struct that ` + "`warren serve`" + ` reads; do not edit it here.

Every setting is a flag, an environment variable and a key of a TOML or YAML file (` + "`--config`" + `), under the flag's name
without the dashes in front. A flag wins over the environment, the environment over the file, the file over the default.
Unknown keys and wrong values are refused, all at once. Unknown WARREN_ variables, other than those that Kubernetes injects,
and YAML documents after the first are ignored with a warning at start.

| value | how to write it |
|---|---|
| size | 4096, 64MiB, 2Gi, 1.5GB. KB, MB, GB and TB are powers of 1000; K, Ki, KiB and their like are powers of 1024. auto selects the default. |
| duration | 500ms, 10s, 30min, 1h30m, 1d (24 hours), 1w |
| number | decimal, also with leading zeros |
| text | In YAML it is kept as typed, even if it looks like a number. In TOML, put it in quotes. |

Units, keywords, keys and the file extension may be in any letter case, and keys may have underscores for dashes. A file has at most
1 MiB, in UTF-8 or, with a byte order mark, UTF-16.

` + "```toml" + `
node-id = "n1"
bootstrap-expect = 3
join = ["10.0.0.1:5690", "10.0.0.2:5690", "10.0.0.3:5690"]
` + "```" + `
`)
	group := ""
	for _, f := range parser.Model.Flags {
		if f.Group == nil {
			continue // help
		}
		if f.Group.Title != group {
			group = f.Group.Title
			fmt.Fprintf(&b, "\n## %s\n\n| flag | environment | default | meaning |\n|---|---|---|---|\n", group)
		}
		value := ""
		if f.HasDefault {
			value = "`" + f.Default + "`"
		}
		fmt.Fprintf(&b, "| `--%s` | `%s` | %s | %s |\n", f.Name, strings.Join(f.Envs, ", "), value, strings.ReplaceAll(f.Help, "|", `\|`))
	}
	return b.String(), nil
}
