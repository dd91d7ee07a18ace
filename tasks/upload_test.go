package tasks

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
	"farm/tasks/internal/job/send"
	"farm/tasks/internal/payload"
)

// fakeStore is a node that stores chunks, and accepts each task whose chunks it has.
type fakeStore struct {
	api.UnimplementedPartsServer
	space uint64

	mu         sync.Mutex
	used       map[chunk.Hash]bool // has each chunk that the store has
	missing    *api.Error          // for a request whose chunks the store lacks
	refusals   []*api.Error        // for the next calls of Put
	losses     int                 // number of times that the leases end just before a request uses them
	received   int                 // bytes of all chunks that have arrived
	mostUnused int
	accepted   map[string]*api.Submit
	opened     bool
}

func startStore(t *testing.T) (*fakeStore, *Client) {
	t.Helper()
	s := &fakeStore{space: 1 << 30, used: map[chunk.Hash]bool{}, accepted: map[string]*api.Submit{}}
	s.missing = &api.Error{Code: api.Code_CONFLICT, Reason: api.Reason_MISSING_CHUNKS, Message: "any words"}
	n := fake.New(s.answer)
	api.RegisterPartsServer(n.Server, s)
	n.StartAt(t, fake.AnyPort)
	return s, dialFake(t, Options{}, n)
}

func (s *fakeStore) with(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

func (s *fakeStore) Offer(_ context.Context, q *api.OfferParts) (*api.PartsNeeded, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hashes, err := chunk.ParseHashes(q.Hashes)
	return &api.PartsNeeded{Hashes: chunk.Hashes(slices.DeleteFunc(hashes, s.has))}, err
}

func (s *fakeStore) has(h chunk.Hash) bool {
	_, has := s.used[h]
	return has
}

func (s *fakeStore) Put(_ context.Context, q *api.PutParts) (*api.PartsKept, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.refusals) > 0 {
		e := s.refusals[0]
		s.refusals = s.refusals[1:]
		return &api.PartsKept{Error: e}, nil
	}
	for _, b := range q.Parts {
		h := chunk.HashOf(b)
		if _, known := s.used[h]; !known {
			s.used[h] = false
		}
		s.received += len(b)
	}
	s.mostUnused = max(s.mostUnused, len(s.unused()))
	return &api.PartsKept{}, nil
}

func (s *fakeStore) unused() (list []chunk.Hash) {
	for h, used := range s.used {
		if !used {
			list = append(list, h)
		}
	}
	return list
}

// use reports whether the store has all chunks of some attachments, and then marks them.
func (s *fakeStore) use(a *api.Attachments) bool {
	if s.losses > 0 && len(s.unused()) > 0 {
		s.losses--
		for _, h := range s.unused() {
			delete(s.used, h)
		}
	}
	hashes, _ := chunk.ParseHashes(slices.Concat(a.GetShared().GetHashes(), a.GetInput().GetHashes()))
	if slices.ContainsFunc(hashes, func(h chunk.Hash) bool { return !s.has(h) }) {
		return false
	}
	for _, h := range hashes {
		s.used[h] = true
	}
	return true
}

func (s *fakeStore) answer(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch op := c.Op.(type) {
	case *api.Call_Status:
		return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{FileRoom: s.space}}}
	case *api.Call_SealJob:
		return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{State: "running"}}}
	case *api.Call_OpenJob:
		if !s.use(op.OpenJob.Spec.Attached) {
			return &api.Reply{Error: s.missing}
		}
		s.opened = true
		return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{State: "open"}}}
	case *api.Call_Submit:
		if !s.use(op.Submit.Attached) {
			return &api.Reply{Error: s.missing}
		}
		s.accepted[op.Submit.Id] = op.Submit
		return commandDone(op.Submit.Id)
	case *api.Call_Wait:
		return commandDone(op.Wait.Id)
	}
	return fake.Failure(api.Code_NOT_FOUND, "unknown")
}

func commandDone(id string) *api.Reply {
	r := fake.Done(id)
	r.GetTask().Kind, r.GetTask().Queue = "command", DefaultQueue
	return r
}

// randomFile writes a file whose content depends on the seed.
func randomFile(t *testing.T, path string, size, seed int) string {
	t.Helper()
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestUploadsSurviveRefusalsAndEndedLeases(t *testing.T) {
	const size = 2 << 20
	task := Task{Command: []string{"cat", "data"}, Shared: map[string]string{"data": randomFile(t, filepath.Join(t.TempDir(), "a"), size, 1)}}
	later := &api.Error{Code: api.Code_LIMIT, Reason: api.Reason_UPLOADS_FULL, Message: "any words"}
	for _, c := range []struct {
		name    string
		prepare func(*fakeStore)
		uploads int
		want    error
		says    string
	}{
		{"no fault", func(*fakeStore) {}, 1, nil, ""},
		{"other uploads", func(s *fakeStore) { s.refusals = []*api.Error{later, later, later} }, 1, nil, ""},
		{"another conflict", func(s *fakeStore) { s.missing.Reason = api.Reason_REASON_UNSPECIFIED }, 0, ErrConflict, "any words"},
		{"another limit", func(s *fakeStore) { s.refusals = []*api.Error{{Code: api.Code_LIMIT, Message: "any words"}} }, 0, ErrLimit, "any words"},
		{"a new leader", func(s *fakeStore) {
			s.refusals = []*api.Error{{Code: api.Code_NOT_LEADER}, {Code: api.Code_UNAVAILABLE}}
		}, 1, nil, ""},
		{"ended leases", func(s *fakeStore) { s.losses = payload.MaxUploads - 1 }, payload.MaxUploads, nil, ""},
		{"a link that is too slow", func(s *fakeStore) { s.losses = payload.MaxUploads }, payload.MaxUploads, ErrUnavailable, "--grant"},
		{"no room", func(s *fakeStore) { s.space = size / 2 }, 0, ErrLimit, "--grant"},
	} {
		t.Run(c.name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				s, cl := startStore(t)
				s.with(func() { c.prepare(s) })
				_, err := cl.Run(testContext(t), task)
				if !errors.Is(err, c.want) || !strings.Contains(fmt.Sprint(err), c.says) {
					t.Fatalf("got %v, want %v with %q", err, c.want, c.says)
				}
				if err == nil { // further tasks need no upload
					if _, err := cl.SubmitMany(testContext(t), []Task{task, task, {Source: "1"}, task}); err != nil {
						t.Fatal(err)
					}
				}
				s.with(func() {
					if s.received/size != c.uploads {
						t.Errorf("the farm has received %d bytes, want %d uploads", s.received, c.uploads)
					}
				})
				if n := cl.Transfers(); n.Sent != n.ToSend || int(n.Sent/size) != c.uploads || n.Waiting != "" {
					t.Errorf("transfers: %+v", n)
				}
			})
		})
	}
}

func TestInputFilesTravelInGroups(t *testing.T) {
	const inputs = 2*send.GroupTasks + 10
	dir := t.TempDir()
	var names []string
	for i := range inputs {
		names = append(names, filepath.Base(randomFile(t, filepath.Join(dir, fmt.Sprint("f", i)), 100, i)))
	}
	spec := Map{ID: "j", Command: []string{"cat"}, InputFiles: InputIsPath, InputDir: dir}
	for name, execute := range map[string]func(context.Context, *MapRun) error{
		"Submit": func(ctx context.Context, r *MapRun) error { _, err := r.Submit(ctx); return err },
		"Results": func(ctx context.Context, r *MapRun) (err error) {
			for _, err = range r.Results(ctx) {
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				s, c := startStore(t)
				s.with(func() { s.space = inputs * 100 })
				if err := execute(testContext(t), c.Map(spec, Values(names))); !errors.Is(err, ErrLimit) || !strings.Contains(err.Error(), "--grant") {
					t.Errorf("without room: %v", err)
				}
				s.with(func() {
					if s.opened || s.received > 0 {
						t.Errorf("the job was not refused at its start")
					}
					s.space, s.losses = 1<<20, 2
				})
				if err := execute(testContext(t), c.Map(spec, Values(names))); err != nil {
					t.Fatal(err)
				}
				s.mu.Lock()
				defer s.mu.Unlock()
				if len(s.accepted) != inputs || len(s.used) != inputs || len(s.unused()) > 0 || s.mostUnused > send.GroupTasks {
					t.Errorf("%d tasks, %d chunks, %d of them unused, at most %d", len(s.accepted), len(s.used), len(s.unused()), s.mostUnused)
				}
				if got := s.accepted["j.7"].Work.Argv; !slices.Equal(got, []string{"cat", "f7"}) {
					t.Errorf("the command of input 7 is %q", got)
				}
				if n := c.Transfers(); n.Sent != n.ToSend || n.Sent < inputs*100 {
					t.Errorf("transfers: %+v", n)
				}
			})
		})
	}
}
