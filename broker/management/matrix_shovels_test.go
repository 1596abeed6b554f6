package management_test

// idleShovel fails to connect and does not retry, so it causes no activity that the matrix would
// attribute to a request.
const idleShovel = `{"value":{"src-uri":"amqp:///vhome","src-queue":"vhome-q",` +
	`"dest-uri":"amqp://127.0.0.1:42600","reconnect-delay":0}}`

func seesShovels(p persona) bool { return seesContents(p) && (monitors(p) || makesPolicies(p)) }

// The first entry creates the shovel that the others use.
var shovelEntries = []entry{
	{route: "DELETE shovels/vhost/{}/{}", path: "shovels/vhost/vhome/vhome-idle", allowed: makesPolicies, status: 204,
		prepare: request("PUT", "parameters/shovel/vhome/vhome-idle", idleShovel)},
	{route: "DELETE shovels/vhost/{}/{}/restart", path: "shovels/vhost/vhome/vhome-idle/restart",
		allowed: makesPolicies, status: 204},
	read("shovels", "shovels", tagged, "["),
	read("shovels/{}", "shovels/vhome", seesContents, "["),
	find("shovels/vhost/{}/{}", "shovels/vhost/vhome/vhome-idle", seesShovels, `"src_queue":"vhome-q"`),
}
