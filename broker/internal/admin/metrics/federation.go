package metrics

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/bridge/federation"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
)

var perLinkFigures = []figure[federation.Status]{
	{"warren_per_federation_link_up", "", "1 if the federation link is running, otherwise 0.",
		func(l *federation.Status) float64 { return oneIf(l.State == shovel.Running) }},
	{"warren_per_federation_link_waiting", "", "1 if the link runs, but waits for a full queue, an alarm or memory.",
		func(l *federation.Status) float64 { return oneIf(federation.Waits(l)) }},
	{"warren_per_federation_link_forwarded_total", "", "Messages that the link has brought here; restarts at 0 under a new leader.",
		func(l *federation.Status) float64 { return float64(l.Forwarded) }},
}

// links counts the federation links, and writes series for up to limit of them, first for those
// that are not running or wait.
func (s *scrape) links(links []federation.Status, limit int) {
	write, ok := s.metric(definition{"rabbitmq_federation_links", "",
		"Federation links by status (starting, running or error); 0 on a follower."}, "status")
	if !ok {
		return
	}
	in := map[string][]*federation.Status{}
	var waiting []*federation.Status
	for i := range links {
		in[links[i].State] = append(in[links[i].State], &links[i])
		if federation.Waits(&links[i]) {
			waiting = append(waiting, &links[i])
		}
	}
	write(float64(len(in[shovel.Terminated])), "error")
	write(float64(len(in[shovel.Starting])), "starting")
	write(float64(len(in[shovel.Running])), "running")
	if write, ok := s.metric(definition{"warren_federation_links_waiting", "",
		"Running federation links that wait for a full queue, an alarm or memory; 0 on a follower."}); ok {
		write(float64(len(waiting)))
	}

	var chosen []labelled[federation.Status]
	taken := map[[5]string]bool{} // escaping can make names equal, which would fail the scrape
	for _, l := range slices.Concat(in[shovel.Terminated], in[shovel.Starting], waiting, in[shovel.Running]) {
		values := [5]string{labelValue(l.Vhost.Name), labelValue(l.Upstream), l.Kind, labelValue(l.Local), l.Name}
		if len(chosen) < limit && !taken[values] {
			chosen, taken[values] = append(chosen, labelled[federation.Status]{l, values[:]}), true
		}
	}
	writeEach(s, perLinkFigures, chosen, "vhost", "upstream", "type", "name", "id")
	s.omitted("federation_link", len(links)-len(chosen))
}
