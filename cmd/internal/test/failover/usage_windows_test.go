//go:build processes

package failover

func (n *node) diskBytes() int64 {
	n.t.Skip("counting a file's blocks requires Unix")
	return 0
}
