package metrics

import (
	"net/url"
	"strings"
)

// endpoint names one of the paths, as the label rabbitmq_endpoint does.
type endpoint string

const (
	aggregated endpoint = "aggregated"
	perObject  endpoint = "per-object"
	detailed   endpoint = "detailed"
)

// view is what a request asks for.
type view struct {
	endpoint endpoint
	families map[string]bool // only for detailed
	vhosts   map[string]bool // only for detailed; empty for all
}

// viewOf reads a request. As in RabbitMQ, an unknown family or vhost selects nothing and is not an
// error, so that one entry does not fail a whole scrape.
func viewOf(u *url.URL) view {
	switch u.Path {
	case PerObjectPath:
		return view{endpoint: perObject}
	case DetailedPath:
		v, query := view{detailed, map[string]bool{}, map[string]bool{}}, u.Query()
		for _, list := range query["family"] {
			for family := range strings.SplitSeq(list, ",") {
				v.families[strings.ToLower(strings.TrimSpace(family))] = true
			}
		}
		for _, vhost := range query["vhost"] {
			if vhost != "" {
				v.vhosts[vhost] = true
			}
		}
		return v
	}
	return view{endpoint: aggregated}
}

// registry returns RabbitMQ's name for the endpoint in its telemetry metrics.
func (v *view) registry() string {
	if v.endpoint == aggregated {
		return "default"
	}
	return string(v.endpoint)
}

// includesVhost accepts both the name of a vhost and its label.
func (v *view) includesVhost(name string) bool {
	return len(v.vhosts) == 0 || v.vhosts[name] || v.vhosts[labelValue(name)]
}

// nameOf returns the name of a metric in this view. ok is false if the view leaves it out.
func (v *view) nameOf(d *definition) (name string, ok bool) {
	if v.endpoint != detailed {
		return d.name, true
	}
	for family := range strings.FieldsSeq(d.families) {
		if family == everyFamily {
			return d.name, true
		}
		if v.families[family] {
			return "rabbitmq_detailed_" + strings.TrimPrefix(d.name, "rabbitmq_"), true
		}
	}
	return "", false
}
