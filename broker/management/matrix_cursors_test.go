package management_test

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
}
