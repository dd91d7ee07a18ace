package dashboard

import (
	"flag"
	"io"
	"math"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"farm/tasks"
)

var roundTime = flag.Duration("round", 6*time.Second, "time of each measurement of BenchmarkThroughput")

func median(values []float64) float64 {
	slices.Sort(values)
	return (values[len(values)/2] + values[(len(values)-1)/2]) / 2
}

// BenchmarkPages measures the time until a whole page has arrived, without cached answers.
func BenchmarkPages(b *testing.B) {
	f := sharedFarm(b)
	u := f.signIn(b, f.nodes.Token())
	answers := &f.pages.logins.find(u.client.Jar.Cookies(f.pages.publicURL)[0].Value).answers
	measure := func(name, path string) {
		b.Run(name, func(b *testing.B) {
			u.t = b
			var millis []float64
			for b.Loop() {
				answers.clear()
				start := time.Now()
				if status, page := u.get(path); status != http.StatusOK {
					b.Fatal(page)
				}
				millis = append(millis, 1000*time.Since(start).Seconds())
			}
			b.ReportMetric(median(millis), "median-ms")
			b.ReportMetric(slices.Max(millis), "max-ms")
		})
	}
	for _, p := range samplePages {
		measure(p.name, p.path)
	}
	cursor := ""
	for range *finishedTasks / 2000 {
		cursor = must(f.Search(b.Context(), tasks.Filter{State: tasks.Succeeded, Limit: 1000}, cursor))(b).Next
	}
	measure("middle-page", address("tasks?state=succeeded", "cursor", cursor))
	measure("rare-key", "tasks?key=acme")
	measure("rare-reason", "tasks?waiting=its+start+time")
	measure("text-search", "tasks?error=nowhere")
	measure("whole-stream", "stream?window=all")
}

var tenPages = []string{"", "", "tasks", "tasks?state=failed", "task?id=reminder", "jobs", "namespace?name=shop", "stream", "queues", "nodes"}

// BenchmarkThroughput measures handler calls per second without and with ten open pages. Each
// iteration measures both, in alternating order. The pages have their own tokens, so they share no
// answers. No browser draws them, because it would not run on the machine of a node.
func BenchmarkThroughput(b *testing.B) {
	f := sharedFarm(b)
	var users []*httpUser
	for range tenPages {
		token, _ := f.newToken(b, tasks.TokenOptions{})
		users = append(users, f.signIn(b, token))
	}
	watched := func() float64 {
		for i, u := range users {
			events := u.send(http.MethodGet, tenPages[i], nil, "Accept", eventStream)
			defer events.Body.Close()
			go io.Copy(io.Discard, events.Body)
		}
		return f.callsPerSecond(b)
	}
	f.callsPerSecond(b) // warms up
	var without, with, loss []float64
	for i := 0; b.Loop(); i++ {
		if i%2 == 0 {
			without, with = append(without, f.callsPerSecond(b)), append(with, watched())
		} else {
			with, without = append(with, watched()), append(without, f.callsPerSecond(b))
		}
		loss = append(loss, 100*(1-with[i]/without[i]))
	}
	b.Logf("without pages %.0f\nwith pages    %.0f", without, with)
	b.ReportMetric(median(without), "calls/s")
	b.ReportMetric(median(with), "watched-calls/s")
	b.ReportMetric(median(loss), "loss-%")
	// The true median is between these ranks with a probability of about 95 %.
	rank := max(int(float64(len(loss))/2-math.Sqrt(float64(len(loss)))), 0)
	b.ReportMetric(loss[rank], "low-loss-%")
	b.ReportMetric(loss[len(loss)-1-rank], "high-loss-%")
}

// callsPerSecond keeps 256 calls of a handler in flight for one round.
func (f *sampleFarm) callsPerSecond(b *testing.B) float64 {
	var calls atomic.Int64
	start := time.Now()
	caller := func() (err error) {
		for ; err == nil && time.Since(start) < *roundTime; calls.Add(1) {
			_, err = tasks.Declare[int, int]("resize", tasks.Task{Queue: "images"}).Call(b.Context(), f.Client, 1)
		}
		return err
	}
	check(b, loadInParallel(slices.Repeat([]func() error{caller}, 256)...))
	return float64(calls.Load()) / time.Since(start).Seconds()
}
