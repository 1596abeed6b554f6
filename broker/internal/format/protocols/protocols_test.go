package protocols

import "testing"

func TestNamesAndLabelsAreDistinct(t *testing.T) {
	labels := map[string]bool{}
	for p := range Count {
		if Named(p.Name()) != p || labels[p.Label()] {
			t.Errorf("protocol %d shares its name %q or its label %q", p, p.Name(), p.Label())
		}
		labels[p.Label()] = p.LoginsCountAs() == p
	}
}

func TestReleasedNames(t *testing.T) {
	type treatment struct {
		event, logins, traffic                    string
		audited, strict, beforeReplay, perRequest bool
	}
	for name, want := range map[string]treatment{
		"AMQP 0-9-1":   {"{0,9,1}", "amqp091", "amqp091", false, false, false, false},
		"AMQP 1-0":     {"{1,0}", "amqp10", "amqp10", false, false, false, false},
		"MQTT 3-1-1":   {"{'MQTT',{3,1,1}}", "mqtt311", "mqtt311", false, false, false, false},
		"MQTT 5-0":     {"{'MQTT',{5,0}}", "mqtt50", "mqtt50", false, false, false, false},
		"STOMP 1.0":    {`{'STOMP',"1.0"}`, "stomp", "stomp", false, false, false, false},
		"native":       {"native", "native", "native", true, true, true, false},
		"HTTP":         {"HTTP", "http", "amqp091", true, false, false, true},
		"Direct 0-9-1": {"Direct 0-9-1", "amqp091", "amqp091", true, false, false, false},
		"custom":       {"custom", "amqp091", "amqp091", true, false, false, false},
		"":             {"", "amqp091", "amqp091", true, false, false, false},
	} {
		p := Named(name)
		got := treatment{EventName(name), p.LoginsCountAs().Label(), p.TrafficCountsAs().Label(),
			p.AuditsDeletions(), p.RefusesIgnoredArguments(), p.LogsInBeforeReplay(), p.LogsInPerRequest()}
		if got != want {
			t.Errorf("%q: got %+v, want %+v", name, got, want)
		}
	}
}
