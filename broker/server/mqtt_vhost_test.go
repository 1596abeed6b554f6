package server_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/coder/websocket"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestPrecedenceOfMQTTVhosts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		c := webtest.Start(t, nodetest.WithMQTT, func(c *server.Config) {
			c.ClientTLS, c.MQTT.TLSAddr = clientTLS(t, ca, server.ClientTLSAllow), c.Cluster.NodeID+":8883"
		})
		c.AwaitFeatureLevel()
		api, n := c.Client("client", c.Leader()).As(webtest.Root), c.Followers()[0]
		api.PutUser("mapped", "")
		for _, vhost := range []string{"port", "certificate", "name"} {
			api.Must("PUT", "/api/vhosts/"+vhost, "")
			api.Permit(vhost, "mapped", "", "", "")
		}
		api.Must("PUT", "/api/global-parameters/mqtt_port_to_vhost_mapping", `{"value":{"1883":"port","8883":"port"}}`)
		api.Must("PUT", "/api/global-parameters/mqtt_default_vhosts", `{"value":{"mapped":"certificate"}}`)
		for i, test := range []struct{ certificate, user, want string }{
			{"", "mapped", "port"},
			{"", "name:mapped", "name"},
			{"mapped", "", "certificate"},
			{"mapped", webtest.Root, "certificate"},
			{webtest.Root, "", "port"},
			{webtest.Root, "name:mapped", ""},
		} {
			r, address := route{t: t, dial: c.Dialer("client")}, n.MQTTAddr()
			if test.certificate != "" {
				r.tls, address = ca.Client(ca.Issue(t, test.certificate)), n.MQTTSAddr()
			}
			dial := func(ctx context.Context, _, to string) (net.Conn, error) { return r.connect(ctx, to) }
			ws, _, err := websocket.Dial(t.Context(), "ws://"+address, &websocket.DialOptions{Subprotocols: []string{"mqtt"},
				HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}})
			succeed(t, err)
			defer ws.CloseNow()
			login := &mqtt.Login{ClientID: fmt.Sprint(i), User: test.user, HasUser: test.user != ""}
			if login.HasUser {
				login.Password, login.HasPassword = webtest.Password, true
			}
			succeed(t, ws.Write(t.Context(), websocket.MessageBinary, mqtt.Append(nil, mqtt.V311, &mqtt.Packet{Type: mqtt.Connect, Login: login})))
			_, connack, err := ws.Read(t.Context())
			succeed(t, err)
			if accepted := connack[3] == 0; accepted != (test.want != "") {
				t.Errorf("%+v: got the return code %d", test, connack[3])
			} else if accepted {
				api.Must("GET", "/api/mqtt/sessions/"+test.want+"/"+login.ClientID, "")
			}
		}
	})
}
