package management_test

const (
	sessionPath  = "mqtt/sessions/vhome/vhome-client"
	retainedPath = "mqtt/retained/vhome/vhome-topic"
)

var mqttEntries = []entry{
	{route: "DELETE mqtt/sessions/{}/{}", path: sessionPath, allowed: may("c"), status: 204, prepare: prepareMQTT},
	{route: "DELETE mqtt/retained/{}/{}", path: retainedPath, allowed: may("w"), status: 204, prepare: prepareMQTT},
	read("mqtt/sessions", "mqtt/sessions", tagged, ""),
	read("mqtt/sessions/{}", "mqtt/sessions/vhome", seesContents, "vhome-client"),
	read("mqtt/sessions/{}/{}", sessionPath, seesContents, "vhome-client"),
	read("mqtt/retained", "mqtt/retained", tagged, ""),
	read("mqtt/retained/{}", "mqtt/retained/vhome", seesContents, "vhome-topic"),
	read("mqtt/retained/{}/{}", retainedPath, may("r"), "vhome-payload"),
	{route: "GET mqtt/retained/{}/{}", path: retainedPath + "2", allowed: may("r"), status: 404},
	{route: "DELETE mqtt/retained/{}/{}", path: retainedPath + "2", allowed: may("w"), status: 404},
	{route: "DELETE mqtt/sessions/{}/{}", path: sessionPath + "2", allowed: may("c"), status: 404},
}

func prepareMQTT(m *matrix) {
	m.connectMQTT("vhome", "vhome-client").Retain("vhome-topic", "vhome-payload")
}
