package rabbitctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

func (c *call) isJSON() bool { return c.flags["formatter"] == "json" }
func (c *call) isQuiet() bool {
	return c.has("quiet") || c.has("silent") || c.isJSON() || c.flags["formatter"] == "csv"
}

// line prints text that is already escaped.
func (c *call) line(text string) {
	_, err := fmt.Fprintln(c.Out, text)
	c.outputErr = cmp.Or(c.outputErr, err)
}

func (c *call) warn(text string) { fmt.Fprintln(c.Err, "warren: warning:", clean(text)) }

func clean(text string) string { return printable.Text(text, "") }

// fill replaces the placeholders of a banner.
func (c *call) fill(template string) string {
	return strings.NewReplacer("{node}", clean(c.node.Name), "{vhost}", clean(c.vhost()), "{0}", clean(c.arg(0)),
		"{1}", clean(c.arg(1)), "{timeout}", fmt.Sprintf("%.1f", c.timeout.Seconds())).Replace(template)
}

// announce prints a line that -q omits.
func (c *call) announce(template string) {
	if template != "" && !c.isQuiet() {
		c.line(c.fill(template))
	}
}

// report prints the result of a command that succeeded.
func (c *call) report(template string) error {
	if c.isJSON() {
		c.printJSON(object{"result": encode("ok"), "node": encode(c.node.Name), "message": encode(c.fill(template))})
	} else {
		c.line(c.fill(template))
	}
	return nil
}

func (c *call) printJSON(o object) { c.line(string(readable(encode(o)))) }

var unescapeHTML = strings.NewReplacer(`\\`, `\\`, `\u003c`, "<", `\u003e`, ">", `\u0026`, "&")

// readable returns JSON in which only the characters that a terminal would act on are escaped.
func readable(text json.RawMessage) []byte {
	return printable.JSON([]byte(unescapeHTML.Replace(string(text))))
}

// cell formats a value as RabbitMQ's tables do.
func cell(value json.RawMessage, nested bool) string {
	var items []json.RawMessage
	var fields object
	var parts []string
	switch {
	case len(value) > 0 && value[0] == '[' && json.Unmarshal(value, &items) == nil:
		for _, item := range items {
			parts = append(parts, cell(item, nested))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case len(value) > 0 && value[0] == '{' && json.Unmarshal(value, &fields) == nil:
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			parts = append(parts, "{"+cell(encode(key), true)+","+cell(fields[key], true)+"}")
		}
		return "[" + strings.Join(parts, ",") + "]"
	case nested:
		return string(readable(value))
	}
	return clean(object{"": value}.text(""))
}

// amqpTable returns an object as RabbitMQ's JSON output has an AMQP table: as names, types and values.
func amqpTable(fields object) json.RawMessage {
	list := [][]json.RawMessage{}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		value := fields[key]
		kind := map[byte]string{'"': "longstr", 't': "bool", 'f': "bool", '[': "array", '{': "table", 'n': "void"}[value[0]]
		if kind == "table" {
			value = amqpTable(fields.child(key))
		} else if kind == "" && strings.ContainsAny(string(value), ".eE") {
			kind = "double"
		}
		list = append(list, []json.RawMessage{encode(key), encode(cmp.Or(kind, "long")), value})
	}
	return encode(list)
}

// printRows prints a table in the chosen format. A table without rows has no header.
func (c *call) printRows(columns []string, rows []object) {
	if c.isJSON() {
		c.printJSONRows(columns, rows)
		return
	} else if len(rows) == 0 {
		return
	}
	var table strings.Builder
	add := func(cells []string) {
		line := strings.Join(cells, "\t")
		if c.flags["formatter"] == "csv" {
			line = `"` + strings.NewReplacer(`"`, `""`, "\t", `","`).Replace(line) + `"`
		}
		table.WriteString(line + "\n")
	}
	if !c.has("silent") && !c.has("no-table-headers") {
		add(columns)
	}
	for _, row := range rows {
		cells := make([]string, len(columns))
		for i, column := range columns {
			cells[i] = cell(row[column], false)
		}
		add(cells)
	}
	if text := table.String(); c.flags["formatter"] == "pretty_table" {
		table.Reset()
		aligned := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
		fmt.Fprint(aligned, text)
		_ = aligned.Flush() // writes to memory
	}
	c.line(strings.TrimSuffix(table.String(), "\n"))
}

func (c *call) printJSONRows(columns []string, rows []object) {
	var lines []string
	for _, row := range rows {
		var fields []string
		for _, column := range columns {
			value := row[column]
			if column == "arguments" || column == "client_properties" {
				value = amqpTable(row.child(column))
			} else if row.text(column) == "" {
				value = encode("")
			}
			fields = append(fields, fmt.Sprintf("%q:%s", column, readable(value)))
		}
		lines = append(lines, "{"+strings.Join(fields, ",")+"}\n")
	}
	if lines == nil {
		c.line("[]")
	} else {
		c.line("[\n" + strings.Join(lines, ",") + "]")
	}
}
