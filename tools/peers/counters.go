package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file has the HTTP client that measures counters, which are objects in farm and virtual
// objects in Restate.

// load is a number of calls that go to some counters in turn.
type load struct {
	name, method            string
	callers, objects, calls int
}

var loads = []load{
	{name: "single", method: "Add", callers: 1, objects: 1, calls: 300},
	{name: "hot", method: "Add", callers: 64, objects: 1, calls: 1500},
	{name: "spread", method: "Add", callers: 128, objects: 5000, calls: 5000},
	{name: "waiting", method: "Slow", callers: 200, objects: 200, calls: 600},
}

// readMethod returns the sum of a counter. It is a read in farm, and a shared handler in Restate.
const readMethod = "Get"

var readLoads = []load{
	{name: "single", method: readMethod, callers: 1, objects: 1, calls: 600},
	{name: "hot", method: readMethod, callers: 128, objects: 1, calls: 4000},
	{name: "spread", method: readMethod, callers: 128, objects: 1000, calls: 4000},
}

// leastWarmUp is the least number of calls before a measurement.
const leastWarmUp = 100

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}, Timeout: time.Minute}

// counters is a server of counters.
type counters struct {
	url   string // with one %s for the object, and one for the method
	token string // can be empty
	// readVerb is the HTTP method for readMethod. With POST, farm makes an ordinary call.
	readVerb string
}

// measure returns the calls per second of each load. A first pass creates the objects, and is not
// timed. It is an error if a counter does not end with the number of its additions.
func (c counters) measure(ctx context.Context, loads []load) (rates []float64, err error) {
	defer httpClient.CloseIdleConnections()
	for _, l := range loads {
		sums := make([][]int, l.objects)
		if l.method == readMethod {
			creation := l
			creation.method = "Add"
			if err := c.pass(ctx, creation, l.objects, sums); err != nil {
				return nil, err
			}
		}
		if err := c.pass(ctx, l, max(l.objects, leastWarmUp), sums); err != nil {
			return nil, err
		}
		begun := time.Now()
		if err := c.pass(ctx, l, l.calls, sums); err != nil {
			return nil, err
		}
		rates = append(rates, float64(l.calls)/time.Since(begun).Seconds())
		for object, answers := range sums {
			added := len(answers)
			if l.method == readMethod {
				added = 1 // only the creation has added to the counter
			}
			if counted := slices.Max(answers); counted != added {
				return nil, fmt.Errorf("%s%d has counted %d of %d calls", l.name, object, counted, added)
			}
		}
	}
	return rates, nil
}

// pass makes a number of calls, and adds each answer to the sums of its object.
func (c counters) pass(ctx context.Context, l load, calls int, sums [][]int) error {
	var mu sync.Mutex
	var callers sync.WaitGroup
	errs := make([]error, l.callers)
	for caller := range l.callers {
		callers.Go(func() {
			for i := caller; i < calls; i += l.callers {
				object := i % l.objects
				sum, err := c.call(ctx, fmt.Sprint(l.name, object), l.method)
				if err != nil {
					errs[caller] = err
					return
				}
				mu.Lock()
				sums[object] = append(sums[object], sum)
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	return cmp.Or(errs...)
}

// call adds 1 or reads, and returns the sum. Restate answers with that number, and farm with an
// object.
func (c counters) call(ctx context.Context, object, method string) (int, error) {
	verb, input := http.MethodPost, "1"
	if method == readMethod {
		verb, input = c.readVerb, ""
	}
	body, err := sendJSON(ctx, verb, fmt.Sprintf(c.url, object, method), c.token, input)
	if err != nil {
		return 0, err
	}
	var task struct{ Value int }
	if json.Unmarshal(body, &task.Value) != nil {
		err = json.Unmarshal(body, &task)
	}
	if err != nil || task.Value == 0 {
		return 0, fmt.Errorf("%s has answered %s", object, body)
	}
	return task.Value, nil
}

// sendJSON sends JSON or nothing, and returns the body of a successful answer.
func sendJSON(ctx context.Context, verb, url, token, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, verb, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := httpClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s: %s: %s", url, response.Status, answer)
	}
	return answer, err
}
