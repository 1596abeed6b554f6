package auth

// Role is a set of rights that a user's tags grant.
type Role uint8

// The roles. The tag administrator grants all but Impersonator.
const (
	Management    Role = 1 << iota // use the management API and see the objects of own vhosts
	Policymaker                    // change the policies of own vhosts
	Monitoring                     // see all connections, nodes and vhost names
	Administrator                  // manage users, vhosts, limits and members
	Impersonator                   // publish with another user's user-id
)

// AdministratorTag is the tag that grants the Administrator role.
const AdministratorTag = "administrator"

var rolesByTag = map[string]Role{
	"management":     Management,
	"policymaker":    Management | Policymaker,
	"monitoring":     Management | Monitoring,
	AdministratorTag: Management | Policymaker | Monitoring | Administrator,
	"impersonator":   Impersonator,
}

// rolesOf returns the roles that tags grant. Unknown tags grant nothing.
func rolesOf(tags []string) (roles Role) {
	for _, tag := range tags {
		roles |= rolesByTag[tag]
	}
	return roles
}

// String returns the tag that grants a single role.
func (r Role) String() string {
	switch r {
	case Management:
		return "management"
	case Policymaker:
		return "policymaker"
	case Monitoring:
		return "monitoring"
	case Impersonator:
		return "impersonator"
	}
	return AdministratorTag
}
