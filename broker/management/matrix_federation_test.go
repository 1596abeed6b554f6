package management_test

func asksForLinks(p persona) bool { return makesPolicies(p) || monitors(p) }
func listsLinks(p persona) bool   { return isPolicymaker(p) || monitors(p) }

// A link's ID is not known in advance, so TestFederationLinks covers a restart that succeeds.
var federationEntries = []entry{
	read("federation-links", "federation-links", listsLinks, "["),
	read("federation-links/state/down", "federation-links/state/down", listsLinks, "["),
	read("federation-links/{}", "federation-links/vhome", asksForLinks, "["),
	read("federation-links/{}/state/down", "federation-links/vhome/state/down", asksForLinks, "["),
	{route: "DELETE federation-links/vhost/{}/{}/{}/restart", path: "federation-links/vhost/vhome/none/n/restart",
		allowed: makesPolicies, status: 404},
}
