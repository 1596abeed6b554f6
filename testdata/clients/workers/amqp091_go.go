// This is the worker on amqp091-go; see README.md.
package main

import (
	"encoding/json"
	"log"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func main() {
	amqp.SetLogger(log.Default())
	url, _, _ := strings.Cut(os.Getenv("BROKER_URLS"), ";")
	prefetch, err := strconv.Atoi(os.Getenv("PREFETCH"))
	must(err)
	conn, err := amqp.DialConfig(url, amqp.Config{Recovery: &amqp.Recovery{}})
	must(err)
	ch, err := conn.Channel()
	must(err)
	must(ch.Qos(prefetch, 0, false))
	_, err = ch.QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	must(err)
	deliveries, err := ch.Consume("jobs", "", false, false, false, false, nil)
	must(err)
	for d := range deliveries {
		go func() {
			var name string
			must(json.Unmarshal(d.Body, &name))
			run(name)
			if err := d.Ack(false); err != nil {
				log.Print(err)
			}
		}()
	}
	log.Fatal("the consumer has ended")
}

func run(name string) {
	events, err := os.ReadFile("events")
	must(err)
	first := !strings.Contains(string(events), "started "+name+"\n")
	record("started " + name)
	if name == "poison" {
		must(syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}
	for strings.HasPrefix(name, "held") || name == "stuck" && first {
		if _, err := os.Stat("hold"); err != nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	record("finished " + name)
}

func record(line string) {
	events, err := os.OpenFile("events", os.O_APPEND|os.O_WRONLY, 0)
	must(err)
	_, err = events.WriteString(line + "\n")
	must(err)
	must(events.Close())
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
