package management_test

import "strings"

var definitionsEntries = func() (list []entry) {
	const body = `{"queues":[{"name":"vhome-imported","vhost":"vhome"}]}`
	prepare := func(m *matrix) { m.root.Do("DELETE", "/api/queues/vhome/vhome-imported", "") }
	for _, pattern := range []string{"definitions", "definitions/{}", "all-configuration"} {
		path := strings.ReplaceAll(pattern, "{}", "vhome")
		list = append(list, read(pattern, path, administers, "vhome-q"))
		for _, method := range []string{"POST ", "PUT "} {
			list = append(list, entry{route: method + pattern, path: path, body: body, allowed: administers,
				status: 204, prepare: prepare})
		}
	}
	return list
}()
