package config

import (
	"regexp"
	"strconv"
)

// origin matches SCHEME://HOST[:PORT] as browsers send it, and what desktop applications send for a
// local file.
var origin = regexp.MustCompile(`(?i)^(?:file://|[a-z][a-z0-9+.-]*://(?:[a-z0-9._-]+|\[[0-9a-f:.]+\])(?::([1-9][0-9]*))?/?)$`)

func (s *Serve) checkOrigins(c *check) {
	for _, text := range s.WebSocketOrigins {
		switch match := origin.FindStringSubmatch(text); {
		case text == "*":
		case text == "null":
			c.add("websocket-origins", "any web page can send the origin null; serve the page over HTTP and list that origin")
		case match == nil:
			c.add("websocket-origins", "%q must be SCHEME://HOST[:PORT] in ASCII without a path or wildcard, "+
				"such as https://app.example.com, or just *", text)
		case match[1] != "":
			if _, err := strconv.ParseUint(match[1], 10, 16); err != nil {
				c.add("websocket-origins", "%q: the port must be a number up to 65535", text)
			}
		}
	}
}
