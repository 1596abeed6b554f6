package flow

// Alarm is one exceeded watermark of one node.
type Alarm struct {
	Node     string    // node ID
	Resource Resources // Memory or Disk
}

// Alarms lists the alarms of this node and, on the leader, of the other voters.
func (c *Controller) Alarms() (list []Alarm) {
	reports := []report{{node: c.alarms.node, pressure: c.alarms.localPressure()}}
	if c.leading() {
		reports = append(reports, c.alarms.reports(c.node.Voters())...)
	}
	for _, r := range reports {
		for _, resource := range []Resources{Memory, Disk} {
			if r.pressure.low&resource != 0 {
				list = append(list, Alarm{r.node, resource})
			}
		}
	}
	return list
}
