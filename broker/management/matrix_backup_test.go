package management_test

// The matrix's cluster is not empty, so an administrator's restore ends with a conflict.
var backupEntries = []entry{
	read("backup", "backup", administers, "WARRENBK"),
	{route: "GET restore", path: "restore", allowed: administers, status: 409, shows: "not empty"},
	{route: "POST restore", path: "restore", allowed: administers, status: 409, shows: "not empty"},
	{route: "DELETE link-hold", path: "link-hold", allowed: administers, status: 404},
}
