package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsSlots is the number of tasks that the worker handles at once.
const natsSlots = 256

// untilStreamAnswers repeats a message that no server has received. A new stream can take some
// seconds to answer.
var untilStreamAnswers = jetstream.WithRetryAttempts(100)

// natsQueue does what a task of farm does. The client stores a task in a work queue. A worker
// stores the result in another stream and acknowledges the task. The task counts when the client
// has read the stored result.
type natsQueue struct {
	js      jetstream.JetStream
	fail    context.CancelCauseFunc
	lastID  atomic.Int64
	waiters sync.Map // a channel for each ID
}

// measureNATS measures a new cluster.
func measureNATS(ctx context.Context, parent string, inFlight int) (f taskFigures, err error) {
	dir, err := os.MkdirTemp(parent, "nats")
	if err != nil {
		return f, err
	}
	var cluster natsCluster
	defer cluster.stop()
	if err := cluster.start(ctx, dir); err != nil {
		return f, err
	}
	conn, err := nats.Connect(strings.Join(cluster.addresses, ","), nats.RetryOnFailedConnect(true), nats.ReconnectWait(200*time.Millisecond))
	if err != nil {
		return f, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*startLimit)
	defer cancel()
	q := &natsQueue{}
	ctx, q.fail = context.WithCancelCause(ctx)
	if q.js, err = jetstream.New(conn); err != nil {
		return f, err
	}
	if err := errors.Join(q.readResults(ctx), q.work(ctx)); err != nil {
		return f, err
	}
	q.load(ctx, inFlight, taskTime/4) // warms the servers up
	before, begun := cluster.seconds(), time.Now()
	times := q.load(ctx, inFlight, taskTime)
	if ctx.Err() != nil {
		return f, context.Cause(ctx)
	}
	tasks := float64(len(times))
	// CPU is the processor time of the servers, in seconds per 10,000 tasks.
	return taskFigures{PerSecond: tasks / time.Since(begun).Seconds(), Median: median(times), CPU: (cluster.seconds() - before) / tasks * 10_000}, nil
}

// createStream creates a replicated stream as soon as the servers have a leader.
func (q *natsQueue) createStream(ctx context.Context, name string, retention jetstream.RetentionPolicy) (s jetstream.Stream, err error) {
	err = retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		s, err = q.js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Replicas: replicas, Storage: jetstream.FileStorage, Retention: retention})
		return err
	})
	return s, err
}

// readResults passes results to their waiters until the connection is closed.
func (q *natsQueue) readResults(ctx context.Context) error {
	results, err := q.createStream(ctx, "results", jetstream.LimitsPolicy)
	if err != nil {
		return err
	}
	reader, err := results.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	_, err = reader.Consume(func(m jetstream.Msg) {
		if done, ok := q.waiters.LoadAndDelete(string(m.Data())); ok {
			close(done.(chan struct{}))
		}
	})
	return err
}

// work answers tasks until the connection is closed.
func (q *natsQueue) work(ctx context.Context) error {
	tasks, err := q.createStream(ctx, "tasks", jetstream.WorkQueuePolicy)
	if err != nil {
		return err
	}
	worker, err := tasks.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 4 * natsSlots})
	if err != nil {
		return err
	}
	slots := make(chan struct{}, natsSlots)
	_, err = worker.Consume(func(m jetstream.Msg) {
		slots <- struct{}{}
		go func() {
			_, err := q.js.Publish(ctx, "results", m.Data(), untilStreamAnswers)
			if err := errors.Join(err, m.Ack()); err != nil {
				q.fail(err)
			}
			<-slots
		}()
	}, jetstream.PullMaxMessages(2*natsSlots))
	return err
}

// call submits a task and waits for its result.
func (q *natsQueue) call(ctx context.Context) {
	id := strconv.FormatInt(q.lastID.Add(1), 10)
	done := make(chan struct{})
	q.waiters.Store(id, done)
	if _, err := q.js.Publish(ctx, "tasks", []byte(id), untilStreamAnswers); err != nil {
		q.fail(err)
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// load keeps tasks in flight for a time, and returns the milliseconds of each.
func (q *natsQueue) load(ctx context.Context, inFlight int, length time.Duration) []float64 {
	end := time.Now().Add(length)
	times := make([][]float64, inFlight)
	var callers sync.WaitGroup
	for i := range times {
		callers.Go(func() {
			for begun := time.Now(); begun.Before(end) && ctx.Err() == nil; begun = time.Now() {
				q.call(ctx)
				times[i] = append(times[i], time.Since(begun).Seconds()*1000)
			}
		})
	}
	callers.Wait()
	return slices.Concat(times...)
}
