package rabbitadmin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

// line prints text that is already escaped.
func (c *call) line(text string) {
	_, err := fmt.Fprintln(c.Out, text)
	c.outputErr = cmp.Or(c.outputErr, err)
}

// announce prints a line that --quiet omits.
func (c *call) announce(text string) {
	if !c.isOn("quiet") && c.options["verbose"] != "False" {
		c.line(printable.Text(text, "\t"))
	}
}

func (c *call) warn(text string) { fmt.Fprintln(c.Err, "warren: warning:", printable.Text(text, "")) }

var unescapeHTML = strings.NewReplacer(`\\`, `\\`, `\u003c`, "<", `\u003e`, ">", `\u0026`, "&")

func (c *call) printJSON(text []byte) {
	c.line(unescapeHTML.Replace(string(printable.JSON(bytes.TrimSpace(text)))))
}

// depth returns how many levels of nested objects become columns, or 0 if --depth is invalid.
func (c *call) depth() int {
	n, _ := strconv.Atoi(cmp.Or(c.options["depth"], "1"))
	return n
}

func (c *call) checkFormat() error {
	formats := []string{"table", "tsv", "long", "kvp", "bash", "raw_json", "pretty_json"}
	c.setDefault("format", formats[0])
	if !slices.Contains(formats, c.options["format"]) {
		return errors.New("--format must be one of " + strings.Join(formats, ", "))
	}
	if c.depth() < 1 {
		return errors.New("--depth must be a positive number")
	}
	return nil
}

// print prints an object or a list of objects. Without columns, it prints all fields.
func (c *call) print(response []byte, columns []string) error {
	if bytes.HasPrefix(response, []byte("{")) {
		response = fmt.Appendf(nil, "[%s]", bytes.TrimSpace(response))
	}
	var items []object
	if err := json.Unmarshal(response, &items); err != nil {
		return fmt.Errorf("the response is not that of a management API: %w", err)
	}
	switch format := c.options["format"]; {
	case format == "raw_json":
		c.printJSON(response)
	case format == "pretty_json":
		text, _ := json.MarshalIndent(items, "", "  ") // they were just decoded
		c.printJSON(text)
	case len(items) > 0:
		c.printTable(c.tabulate(items, columns))
	case !c.isOn("non_interactive"):
		c.announce("No items")
	}
	return nil
}

// leadingColumns precede the others, which are in alphabetical order.
var leadingColumns = []string{"vhost", "name", "type", "source", "destination", "destination_type", "routing_key"}

// tabulate returns escaped cells. The first row is the header.
func (c *call) tabulate(items []object, columns []string) [][]string {
	depth := c.depth()
	for _, name := range columns {
		depth = max(depth, strings.Count(name, ".")+1)
	}
	header := map[string]string{}
	records := []map[string]string{header}
	for _, item := range items {
		record := map[string]string{}
		flatten(record, "", item, depth, columns)
		maps.Copy(header, record)
		records = append(records, record)
	}
	if len(columns) == 0 {
		columns = slices.Sorted(maps.Keys(header))
		rank := func(name string) uint { return uint(slices.Index(leadingColumns, name)) } // -1 sorts last
		slices.SortStableFunc(columns, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	}
	table := make([][]string, len(records))
	for _, name := range columns {
		header[name] = name
		for i, record := range records {
			table[i] = append(table[i], printable.Text(record[name], ""))
		}
	}
	return table
}

// flatten adds the fields of o to a record, under names such as queue.name. An object that is a column,
// a policy's definition or a parameter's value stays whole.
func flatten(record map[string]string, prefix string, o object, depth int, columns []string) {
	for key, value := range o {
		name := prefix + key
		var child object
		if value[0] != '{' || name == "definition" || name == "value" || slices.Contains(columns, name) {
			record[name] = cell(value)
		} else if name == "properties" && string(value) == "{}" { // RabbitMQ sends an empty list
			record[name] = ""
		} else if depth > 1 && json.Unmarshal(value, &child) == nil {
			flatten(record, name+".", child, depth-1, columns)
		}
	}
}

func cell(value json.RawMessage) (text string) {
	var words []string
	switch {
	case string(value) == "true":
		return "True"
	case string(value) == "false":
		return "False"
	case json.Unmarshal(value, &text) == nil:
		return text
	case json.Unmarshal(value, &words) == nil:
		return strings.Join(words, " ")
	}
	return spaced(value)
}

// spaced returns valid JSON on one line, with a space after each comma and colon.
func spaced(value json.RawMessage) string {
	var lines bytes.Buffer
	_ = json.Indent(&lines, value, "", "")
	return unescapeHTML.Replace(strings.NewReplacer(",\n", ", ", "\n", "").Replace(lines.String()))
}

func (c *call) printTable(table [][]string) {
	header, rows := table[0], table[1:]
	switch c.options["format"] {
	case "tsv":
		c.announce(strings.Join(header, "\t"))
		for _, row := range rows {
			c.line(strings.Join(row, "\t"))
		}
	case "kvp":
		for _, row := range rows {
			c.line(join(row, " ", func(i int) string { return header[i] + `="` + row[i] + `"` }))
		}
	case "bash":
		if at := slices.Index(header, "name"); at >= 0 {
			c.line(join(rows, " ", func(i int) string { return rows[i][at] }))
		}
	case "long":
		rule, width := "\n"+strings.Repeat("-", 80)+"\n", slices.Max(append(widthsOf(table[:1]), 0))
		c.line(rule)
		for _, row := range rows {
			c.line(join(row, "\n", func(i int) string { return padding(header[i], width) + header[i] + ": " + row[i] }))
			c.line(rule)
		}
	default:
		c.printGrid(header, rows, widthsOf(table))
	}
}

func (c *call) printGrid(header []string, rows [][]string, widths []int) {
	aligned := func(row []string, separator string) string {
		return join(row, separator, func(i int) string { return row[i] + padding(row[i], widths[i]) })
	}
	if c.isOn("non_interactive") {
		for _, row := range rows {
			c.line(strings.TrimRight(aligned(row, " "), " "))
		}
		return
	}
	for i, name := range header {
		spare := padding(name, widths[i])
		header[i] = spare[:len(spare)/2] + name
	}
	rule := "+-" + join(widths, "-+-", func(i int) string { return strings.Repeat("-", widths[i]) }) + "-+"
	c.line(rule + "\n| " + aligned(header, " | ") + " |\n" + rule)
	for _, row := range rows {
		c.line("| " + aligned(row, " | ") + " |")
	}
	c.line(rule)
}

func widthsOf(table [][]string) []int {
	widths := make([]int, len(table[0]))
	for _, row := range table {
		for i, text := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(text))
		}
	}
	return widths
}

func padding(text string, width int) string {
	return strings.Repeat(" ", width-utf8.RuneCountInString(text))
}

// join formats each index of a list.
func join[T string | []string | int](list []T, separator string, format func(i int) string) string {
	parts := make([]string, len(list))
	for i := range list {
		parts[i] = format(i)
	}
	return strings.Join(parts, separator)
}
