package management_test

import "github.com/warrenmq/warren/fsm"

const (
	streamBody = `{"durable":true,"arguments":{"x-queue-type":"stream"}}`
	offsetBody = `{"offset":"first"}`
	cursorPath = "queues/vhome/vhome-stream/cursors/vhome-cursor"
)

var cursorEntries = []entry{
	redeclare("queues/{}/{}", "queues/vhome/vhome-stream", streamBody, may("c")),
	create("queues/{}/{}/cursors/{}", cursorPath, offsetBody, may("r"), 201),
	remove("queues/{}/{}/cursors/{}", cursorPath, offsetBody, may("r")),
	{route: "PUT queues/{}/{}/cursors/{}", path: cursorPath, body: offsetBody, allowed: may("r"), status: 200,
		prepare: request("PUT", cursorPath, offsetBody), shows: `"offset":0`},
	read("queues/{}/{}/cursors", "queues/vhome/vhome-stream/cursors", seesContents, "vhome-cursor"),
	read("queues/{}/{}/cursors/{}", cursorPath, seesContents, "vhome-cursor"),
	{route: "GET queues/{}/{}/cursors", path: "queues/vhome/vhome-missing/cursors", allowed: seesContents, status: 404},
	{route: "DELETE queues/{}/{}/cursors/{}", path: "queues/vhome/vhome-missing/cursors/c", allowed: may("r"), status: 404},

	deleteName("offsets", fsm.OffsetName, may("r")),
	deleteName("publishers", fsm.PublisherName, may("wr")),
	read("queues/{}/{}/offsets", "queues/vhome/vhome-stream/offsets", seesContents, "vhome-name"),
	read("queues/{}/{}/publishers", "queues/vhome/vhome-stream/publishers", seesContents, "vhome-name"),
}

func deleteName(list string, kind fsm.StreamNameKind, allowed rule) entry {
	return entry{route: "DELETE queues/{}/{}/" + list, path: "queues/vhome/vhome-stream/" + list + "?name=vhome-name",
		allowed: allowed, status: 204, prepare: func(m *matrix) { m.storeName("vhome", "vhome-stream", kind, "vhome-name", 0) }}
}
