package management_test

func delayOne(exchange string) func(*matrix) {
	return func(m *matrix) {
		m.root.Must("POST", "/api/exchanges/vhome/"+exchange+"/publish", message("k", `{"headers":{"x-delay":86400000}}`))
	}
}

func readsDefaultExchange(p persona) bool { return administers(p) && may("r")(p) }

var delayedEntries = []entry{
	{route: "GET exchanges/{}/{}/delayed", path: "exchanges/vhome/vhome-x/delayed", allowed: may("r"),
		status: 200, prepare: delayOne("vhome-x"), unlogged: true, shows: `"not_before"`},
	{route: "GET exchanges/{}/{}/delayed", path: "exchanges/vhome/amq.default/delayed", allowed: readsDefaultExchange,
		status: 200, prepare: delayOne("amq.default"), unlogged: true, shows: `"not_before"`},
	{route: "POST exchanges/{}/{}/delayed/delete", path: "exchanges/vhome/vhome-x/delayed/delete", allowed: may("r"),
		status: 200, prepare: delayOne("vhome-x")},
	{route: "POST exchanges/{}/{}/delayed/delete", path: "exchanges/vhome/amq.default/delayed/delete",
		allowed: readsDefaultExchange, status: 200, prepare: delayOne("amq.default")},
}
