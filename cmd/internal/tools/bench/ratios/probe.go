package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// probeCommand is the first argument of the process that worstConfirm starts.
	probeCommand = "probe"
	probePause   = 10 * time.Millisecond // between a confirm and the next message
)

// worstConfirm returns the highest confirm latency of an AMQP publisher on a follower during a step.
// The publisher is another process, so that it does not wait for the step's goroutines.
func (c cluster) worstConfirm(ctx context.Context, step func() error) (worst time.Duration, err error) {
	leader, errLeader := c.leader(ctx)
	self, errSelf := os.Executable()
	if err := cmp.Or(errLeader, errSelf); err != nil {
		return 0, err
	}
	probe := exec.CommandContext(ctx, self, probeCommand, pick(onFollowers, c.AMQP, leader)[0])
	probe.Stderr = os.Stderr
	in, errIn := probe.StdinPipe()
	out, errOut := probe.StdoutPipe()
	if err := cmp.Or(errIn, errOut, probe.Start()); err != nil {
		return 0, err
	}
	if _, err = fmt.Fscanln(out); err == nil {
		err = step()
	}
	_ = in.Close()
	_, errResult := fmt.Fscan(out, &worst)
	return worst, cmp.Or(err, probe.Wait(), errResult)
}

// runProbeCommand prints an empty line, publishes until its input ends, and prints the highest latency
// in nanoseconds.
func runProbeCommand(ctx context.Context, url string) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := channel.Confirm(false); err != nil {
		return err
	}
	done := make(chan struct{}) // closed at the end of the input
	go func() { _, _ = io.Copy(io.Discard, os.Stdin); close(done) }()
	fmt.Println()
	for worst := time.Duration(0); ; {
		begin := time.Now()
		if err := publishConfirmed(ctx, channel); err != nil {
			return err
		}
		worst = max(worst, time.Since(begin))
		select {
		case <-done:
			_, err := fmt.Println(worst.Nanoseconds())
			return err
		case <-time.After(probePause):
		}
	}
}

func publishConfirmed(ctx context.Context, channel *amqp.Channel) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	confirm, err := channel.PublishWithDeferredConfirm("", mainQueue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	if err != nil {
		return err
	}
	if ok, err := confirm.WaitContext(ctx); !ok {
		return cmp.Or(err, errors.New("an AMQP message was not confirmed"))
	}
	return nil
}
