package main

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// The cases in this file occupy slots, and report how long the other vhost waits for one.

const publishPath = "POST /api/exchanges/" + vhost + "/amq.fanout/publish"

// timed returns a note with the duration of a step.
func timed(ctx context.Context, what string, s step) (string, error) {
	began := time.Now()
	err := s(ctx)
	return fmt.Sprintf("%s took %s ms", what, milliseconds(time.Since(began))), err
}

// beginRequest sends the header of an HTTP request as the tenant. The connection ends with ctx.
func (c *cluster) beginRequest(ctx context.Context, node int, line string, length int) (net.Conn, error) {
	conn, err := net.Dial("tcp", c.nodes.HTTP()[node])
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Basic %s\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n", line, c.nodes.HTTP()[node],
		base64.StdEncoding.EncodeToString([]byte(tenantUser+":"+tenantUser)), length)
	return conn, err
}

func (c *cluster) largeArrays(ctx context.Context) (string, error) {
	body := []byte(`{"routing_key":"","payload":"","payload_encoding":"string","properties":{"headers":{"a":[0` +
		strings.Repeat(",0", 15<<19) + "]}}}")
	n := max(c.n/defaultSize, 1)
	return "", bench.InParallel(n, n, func(int) error {
		conn, err := c.beginRequest(ctx, c.leader, publishPath, len(body))
		if err != nil {
			return err
		}
		_, _ = conn.Write(body) // the node may answer before it has read everything
		r, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || r.StatusCode == http.StatusRequestEntityTooLarge {
			return err
		}
		return expect("status", r.StatusCode, http.StatusBadRequest)
	})
}

// slowConn writes 128 KiB per second until ctx ends.
type slowConn struct {
	net.Conn
	ctx context.Context
}

func (s slowConn) Write(b []byte) (int, error) {
	if err := pause(s.ctx, time.Duration(len(b))*time.Second/(128<<10)); err != nil {
		return 0, err
	}
	return s.Conn.Write(b)
}

func (c *cluster) slowUploads(ctx context.Context) (string, error) {
	var uploads sync.WaitGroup
	defer uploads.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body := make([]byte, 64<<20)
	for range max(c.n/defaultSize, 1) {
		conn, err := amqp091.DialConfig(c.amqpURL(c.leader), amqp091.Config{Dial: func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = conn.Close() })
			}
			return slowConn{conn, ctx}, err
		}})
		if err != nil {
			return "", err
		}
		ch, err := conn.Channel()
		if err != nil {
			return "", err
		}
		uploads.Go(func() { _ = ch.Publish("amq.fanout", "", false, false, amqp091.Publishing{Body: body}) }) // ends with ctx
	}
	_, other, err := c.open(ctx, probeVhost)
	if err := errors.Join(err, pause(ctx, 20*c.window)); err != nil {
		return "", err
	}
	return timed(ctx, "5 MiB", func(ctx context.Context) error {
		_, err := other.Publish(ctx, "", probeQueue, client.Message{Body: body[:5<<20]})
		return err
	})
}

func (c *cluster) stalledRequests(ctx context.Context) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := c.bindAll(ctx, min(c.n, defaultSize))
	for i := 0; i < max(c.n/5000, 2) && err == nil; i++ {
		_, err = c.beginRequest(ctx, c.leader, publishPath, 2_000_000)
	}
	for i := 0; i <= c.n/150 && err == nil; i++ {
		_, err = c.beginRequest(ctx, c.follower(), "GET /api/queues", 0)
	}
	if err := errors.Join(err, pause(ctx, 8*c.window)); err != nil {
		return "", err
	}
	list, errList := timed(ctx, "a list", func(ctx context.Context) error {
		return c.request(ctx, c.follower(), http.MethodGet, adminapi.Path("queues", probeVhost), nil)
	})
	publish, err := timed(ctx, "1.2 MB", func(ctx context.Context) error {
		return c.send(ctx, http.MethodPost, object{"routing_key": probeQueue, "properties": object{}, "payload_encoding": "string",
			"payload": strings.Repeat("x", 1_200_000)}, "exchanges", probeVhost, "amq.default", "publish")
	})
	return list + ", " + publish, errors.Join(errList, err)
}

func (c *cluster) failingShovels(ctx context.Context) (string, error) {
	var refused refusals
	set := func(vhost, name, destination string) error {
		return c.send(ctx, http.MethodPut, object{"value": object{"src-uri": "amqp:///" + vhost, "src-queue": "from",
			"dest-uri": destination, "dest-queue": "to"}}, "parameters", "shovel", vhost, name)
	}
	down, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	err = errors.Join(down.Close(), bench.InParallel(c.n/9, 8, func(i int) error {
		err := set(vhost, fmt.Sprint(i), "amqp://"+down.Addr().String())
		if adminapi.Status(err) == http.StatusBadRequest && i > 1024 {
			refused.Add(1)
			return nil
		}
		return err
	}))
	if err := errors.Join(err, pause(ctx, 20*c.window), set(probeVhost, "other", "amqp:///"+probeVhost)); err != nil {
		return "", err
	}
	return timed(ctx, refused.of(c.n/9)+"; the other's start", func(ctx context.Context) error {
		return eventually(ctx, func() error {
			var shovels [1]struct{ State string }
			err := c.get(ctx, adminapi.Path("shovels", probeVhost), &shovels)
			return errors.Join(err, expect("the other shovel's state", shovels[0].State, "running"))
		})
	})
}
