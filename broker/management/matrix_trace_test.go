package management_test

var traceEntries = []entry{
	{route: "POST exchanges/{}/{}/route", path: "exchanges/vhome/amq.default/route", body: `{"routing_key":"vhome-q"}`,
		allowed: seesContents, status: 200, shows: `"outcome":"routed"`},
	{route: "GET trace/{}", path: "trace/vhome?queue=missing", // see follow_test.go for the steps
		allowed: func(p persona) bool { return monitors(p) && seesContents(p) }, status: 404, shows: "no queue"},
}
