package rabbitctl

import (
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// compatibleVersion is the release of RabbitMQ that the management API reports too.
const compatibleVersion = "3.13.7"

const (
	pollInterval = 20 * time.Millisecond
	// launchTimeout is how long a command without --timeout waits for a process that a script has just
	// started in the background.
	launchTimeout = 10 * time.Second
)

func nodeCommands() []command {
	return []command{
		{"status [--unit=UNIT]", "Status of node {node} ...", loadedNode, (*call).status},
		{"version", "", noNode, (*call).version},
		{"server_version", "Asking node {node} for its RabbitMQ version...", anyNode, (*call).version},
		{"await_startup", "", noNode, (*call).await},
		{"wait [PIDFILE] [--pid=PID]", "Waiting for the Warren node {node} ...", noNode, (*call).await},
		{"stop [PIDFILE] [--idempotent]", "Stopping and halting node {node} ...", noNode, (*call).stop},
		{"shutdown [--wait] [--no-wait]", "Shutting down the Warren node {node} ...", noNode, (*call).stop},
	}
}

func (c *call) version() error {
	if !c.isQuiet() {
		fmt.Fprintln(c.Err, "Warren", c.Version, "reports this version of RabbitMQ:")
	}
	if c.isJSON() {
		c.printJSON(object{"result": encode("ok"), "value": encode(compatibleVersion), "product_name": encode("Warren")})
		return nil
	}
	return c.report(compatibleVersion)
}

// await waits until the node is ready.
func (c *call) await() error {
	for began := time.Now(); ; {
		err := c.reach()
		if err == nil && c.node.NotReady == "" {
			return nil
		} else if err == nil {
			err = failure{exitTimeout, c.notReady().Error()}
		} else if !errors.Is(err, errDown) || !c.has("timeout") && time.Since(began) > launchTimeout {
			return err
		}
		if deadline, _ := c.ctx.Deadline(); time.Until(deadline) < 5*pollInterval || !poll.Sleep(c.ctx, pollInterval) {
			return err
		}
	}
}

// stop stops the node, and waits until another one could use its data.
func (c *call) stop() error {
	if err := c.reach(); errors.Is(err, errDown) && c.has("idempotent") {
		return nil
	} else if err != nil {
		return err
	}
	if err := c.post(adminsocket.StopPath); err != nil || c.has("no-wait") {
		return err
	}
	for pid := c.node.PID; poll.Sleep(c.ctx, pollInterval); {
		if errors.Is(c.reach(), errDown) || c.node.PID != pid {
			return nil
		}
	}
	return c.ctx.Err()
}
