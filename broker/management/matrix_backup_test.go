package management_test

// The matrix's cluster is not empty, so an administrator's restore ends with a conflict.
var backupEntries = []entry{
	read("backup", "backup", administers, "WARRENBK"),
	{route: "GET log", path: "log?from=999999999", allowed: administers, status: 410, shows: "not in this node's log"},
	{route: "POST restore/{}/{}", path: "restore/%2F/new", allowed: administers, status: 400, shows: "not a stream"},
	{route: "GET restore", path: "restore", allowed: administers, status: 409, shows: "not empty"},
	{route: "POST restore", path: "restore", allowed: administers, status: 409, shows: "not empty"},
	{route: "DELETE link-hold", path: "link-hold", allowed: administers, status: 404},
}
