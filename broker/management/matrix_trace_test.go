package management_test

var traceEntries = []entry{
	{route: "POST exchanges/{}/{}/route", path: "exchanges/vhome/amq.default/route", body: `{"routing_key":"vhome-q"}`,
		allowed: seesContents, status: 200, shows: `"outcome":"routed"`},
}
