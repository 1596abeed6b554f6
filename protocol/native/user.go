package native

// MaxTags is the maximum number of tags in a UserPut or a UserRow.
const MaxTags = 1_024

// UserPut creates or changes a user. The password is either Password, which the broker hashes, or
// Hash together with Algorithm. If both are empty and KeepPassword is false, the user cannot log in
// with a password.
type UserPut struct {
	Head
	Name         string
	Tags         []string
	KeepTags     bool // an existing user keeps its tags
	KeepPassword bool // an existing user keeps its password
	Password     string
	Algorithm    string // for example, rabbit_password_hashing_sha256
	Hash         string
}

// FrameType returns TypeUserPut.
func (*UserPut) FrameType() Type { return TypeUserPut }

func (f *UserPut) fields(c *codec) {
	c.begin(9)
	f.Head.fields(c)
	c.string(&f.Name)
	c.strings(&f.Tags, MaxTags)
	c.bool(&f.KeepTags)
	c.bool(&f.KeepPassword)
	c.string(&f.Password)
	c.string(&f.Algorithm)
	c.string(&f.Hash)
	c.end()
}

// UserDelete removes a user with its permissions and limits, and closes its connections.
type UserDelete struct {
	Head
	Name string
}

// FrameType returns TypeUserDelete.
func (*UserDelete) FrameType() Type { return TypeUserDelete }

func (f *UserDelete) fields(c *codec) {
	c.begin(3)
	f.Head.fields(c)
	c.string(&f.Name)
	c.end()
}

// UserRow describes a user. It never contains the password hash.
type UserRow struct {
	Name        string   `json:"name"`
	Tags        []string `json:"tags"`
	HasPassword bool     `json:"has_password"`
	Algorithm   string   `json:"hashing_algorithm"` // empty unless a password hash is stored
	Default     bool     `json:"default"`           // the user is defined by the node's settings
}

func (r *UserRow) fields(c *codec) {
	c.begin(5)
	c.string(&r.Name)
	c.strings(&r.Tags, MaxTags)
	c.bool(&r.HasPassword)
	c.string(&r.Algorithm)
	c.bool(&r.Default)
	c.end()
}

// UpdateSecret replaces the token that the connection logged in with, so that the connection
// outlives that token.
type UpdateSecret struct {
	Head
	Secret string
}

// FrameType returns TypeUpdateSecret.
func (*UpdateSecret) FrameType() Type { return TypeUpdateSecret }

func (f *UpdateSecret) fields(c *codec) {
	c.begin(3)
	f.Head.fields(c)
	c.string(&f.Secret)
	c.end()
}
