package management_test

import (
	"encoding/json"
	"fmt"
)

// trashID stands for the ID of the newest entry in a path.
const trashID = "ENTRY"

// purgeOne adds an entry to the trash of vhome, and makes a queue of vsecret discard too.
func purgeOne(m *matrix) {
	for _, vhost := range []string{"vsecret", "vhome"} {
		m.root.Must("PUT", "/api/queues/"+vhost+"/"+vhost+"-purged", `{"durable":true}`)
		m.publish(vhost, vhost+"-purged")
		m.root.Must("DELETE", "/api/queues/"+vhost+"/"+vhost+"-purged/contents", "")
	}
	var entries []struct{ ID uint64 }
	m.check(json.Unmarshal([]byte(m.root.Must("GET", "/api/trash/vhome", "").Body), &entries))
	m.trashID = fmt.Sprint(entries[0].ID)
}

func usesTrash(rights string) rule {
	return func(p persona) bool { return administers(p) && may(rights)(p) }
}

var trashEntries = []entry{
	{route: "GET discards", path: "discards", allowed: tagged, status: 200, prepare: purgeOne, unlogged: true},
	find("discards/{}", "discards/vhome", seesVhost, `"queue_count"`),
	read("trash", "trash", administers, "vsecret-purged"),
	read("trash/{}", "trash/vhome", administers, "vhome-purged"),
	read("trash/{}/{}", "trash/vhome/"+trashID, administers, "vhome-purged"),
	read("trash/{}/{}/messages", "trash/vhome/"+trashID+"/messages", usesTrash("r"), `"payload":"body"`),
	{route: "POST trash/{}/{}/restore", path: "trash/vhome/" + trashID + "/restore", body: "{}", allowed: usesTrash("wr"),
		status: 200, prepare: purgeOne, shows: `"messages":0`},
	{route: "DELETE trash/{}/{}", path: "trash/vhome/" + trashID, allowed: usesTrash("r"), status: 200, prepare: purgeOne,
		shows: `"deleted"`},
}
