package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	// handOverTime is the time without progress after which a copy no longer holds up the other
	// hosts of its folder.
	handOverTime = 10 * time.Second
	// pieceBytes is the part of a copy that counts as progress.
	pieceBytes = 32 << 10
)

// folder is a place for the binary. Hosts with a shared home folder have the same one, and take
// turns until one has filled it.
type folder struct {
	turn   chan struct{} // has an element while a host copies
	filled chan struct{}
	fill   func() // closes filled
}

// folders finds folders by their marks.
type folders struct {
	mu     sync.Mutex
	byMark map[string]*folder
}

// find returns the folder with a mark. Each folder without a mark is a new one.
func (all *folders) find(mark string) *folder {
	all.mu.Lock()
	defer all.mu.Unlock()
	if f := all.byMark[mark]; f != nil && mark != "" {
		return f
	}
	f := &folder{turn: make(chan struct{}, 1), filled: make(chan struct{})}
	f.fill = sync.OnceFunc(func() { close(f.filled) })
	if all.byMark == nil {
		all.byMark = map[string]*folder{}
	}
	all.byMark[mark] = f
	return f
}

// await waits until the folder is filled, or no other host copies to it. The caller must call
// release.
func (f *folder) await(ctx context.Context) (release func(), err error) {
	select {
	case f.turn <- struct{}{}:
		return sync.OnceFunc(func() { <-f.turn }), nil
	case <-f.filled:
		return func() {}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// provide gets the binary to a host that lacks it. copied reports whether it has sent the binary,
// which ends the login.
//
// Hosts with the same mark probably share their folder, so only one of them copies at a time. The
// mark proves nothing, since machines from one disk image have equal marks. So each host looks for
// the binary again when its turn comes.
func (h *host) provide(ctx context.Context, l *login) (copied bool, err error) {
	mark, err := l.mark()
	if err != nil {
		return false, err
	}
	place := h.folders.find(mark)
	release, err := place.await(ctx)
	if err != nil {
		return false, err
	}
	defer release()
	stalled := time.AfterFunc(h.handOver, release) // a stalled copy passes the turn on
	defer stalled.Stop()
	g, err := l.look()
	if err != nil || g.hasBinary {
		return false, err
	}
	// The compression does not count as a stall. It can take long, and all hosts need it.
	stalled.Stop()
	g.hasGzip = g.hasGzip && h.allocation == nil // the network of a cluster is faster than the compression
	step, content := h.binary.contentFor(ctx, g)
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	stalled.Reset(h.handOver)
	h.tell(slog.LevelInfo, "copying farm (%d MB), once for this version", content.Size()/1e6)
	progress := func() {
		stalled.Reset(h.handOver)
		h.recordProgress()
	}
	if err := l.install(step, content, progress); err != nil {
		return false, err
	}
	place.fill()
	return true, nil
}

// mark returns the mark of the host's folder, or "" if the host cannot create one.
func (l *login) mark() (mark string, err error) {
	_, _ = fmt.Fprintln(l.input, stepMark, rand.Text()) // the read explains an ssh that has ended
	err = l.readUntil(func(line string) (found bool) {
		mark, found = strings.CutPrefix(line, markWord)
		return found
	})
	if causeOf(err) == silent {
		return "", l.stalled()
	}
	return strings.TrimSpace(mark), err
}

// look makes the host greet again.
func (l *login) look() (greeting, error) {
	_, _ = fmt.Fprintln(l.input, stepLook) // the read explains an ssh that has ended
	return l.greet()
}

// install copies the binary to a host that has greeted, and calls progress after each piece. It is
// the last use of the login.
func (l *login) install(step string, content io.Reader, progress func()) error {
	pieces := io.MultiReader(strings.NewReader(step+"\n"), content)
	var err error
	for err == nil { // the host checks the size, so it also reports a copy that ends early
		if err = l.input.SetWriteDeadline(time.Now().Add(l.patience)); err == nil {
			_, err = io.CopyN(l.input, pieces, pieceBytes)
		}
		progress()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return l.stalled()
	}
	_ = l.input.Close()
	select {
	case <-l.exited:
	case <-time.After(l.patience):
		return l.stalled()
	}
	if !l.cmd.ProcessState.Success() {
		return l.explain()
	}
	return nil
}

func (l *login) stalled() error {
	return fmt.Errorf("the copy of farm has made no progress for %v; the disk of its home folder or the network may hang%s", l.patience, l.complaints.remark())
}
