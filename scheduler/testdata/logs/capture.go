package scheduler

// TestRecordLogs adds this file to the scheduler with an overlay, which also renames the original
// Load, Advance, Step and Settle. A test then writes all input of its states to a file.

import (
	"cmp"
	"os"
	"sync"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

const (
	maxCapturedBytes = 512 << 10 // of one log
	maxCapturedLogs  = 200       // of one test
)

// The mutex guards all of these, and each capturedLog.
var (
	captureMutex    sync.Mutex
	captureFile     *os.File
	capturedLogs    uint64
	settledCaptures = map[string]capture{} // by the record "m"
)

type capturedLog struct {
	id           uint64
	bytes        int
	restoredFrom int64
}

// capture is a field of State. Many tests load their state again, and then continue with the old state,
// the new one or both. All of these share a log, which belongs to the first one that gets further input.
type capture struct {
	log        *capturedLog // nil if the state is not captured
	bytes      int          // of the log, as far as this state has seen it
	isReloaded bool         // and has not written since
	isInStep   bool         // Step can call itself
}

// write appends one event to the file. readCaptures in replay_record_test.go has the kinds.
func (c *capture) write(kind byte, data []byte) {
	if c.isReloaded {
		c.isReloaded = false
		c.write('l', nil)
	}
	captureMutex.Lock()
	defer captureMutex.Unlock()
	if c.log == nil || c.bytes != c.log.bytes || c.bytes+len(data) > maxCapturedBytes {
		c.log = nil
		return
	}
	event := wire.AppendBytes(append(wire.AppendUint(nil, c.log.id), kind), data)
	if _, err := captureFile.Write(event); err != nil {
		panic(err)
	}
	c.bytes += len(event)
	c.log.bytes = c.bytes
}

// findCapture returns the capture for a state that was just loaded, and reports whether its log is new.
func findCapture(s *State) (c capture, isNew bool) {
	captureMutex.Lock()
	defer captureMutex.Unlock()
	earlier, ok := settledCaptures[string(s.rec.Get("m"))]
	if ok && earlier.log.restoredFrom == s.RestoredFrom() { // Refound is no command
		earlier.isReloaded = true
		return earlier, false
	}
	if capturedLogs == maxCapturedLogs {
		return c, false
	}
	capturedLogs++
	return capture{log: &capturedLog{id: capturedLogs, restoredFrom: s.RestoredFrom()}}, true
}

func init() {
	var err error
	if captureFile, err = os.Create(cmp.Or(os.Getenv("FARM_CAPTURE"), os.DevNull)); err != nil {
		panic(err)
	}
}

func Load(rec record.Records) (*State, error) {
	s, err := originalLoad(rec)
	if err != nil {
		return nil, err
	}
	var isNew bool
	s.capture, isNew = findCapture(s)
	if isNew {
		s.capture.write('n', nil)
		rec.Scan("", "", func(key string, value []byte) bool {
			s.capture.write('r', wire.AppendBytes(wire.AppendString(nil, key), value))
			return s.capture.log != nil
		})
	}
	return s, nil
}

func (s *State) Advance(now int64) {
	if s.capture.log != nil {
		s.capture.write('t', wire.AppendInt(nil, now))
	}
	s.originalAdvance(now)
}

func (s *State) Step(c record.Command) record.Result {
	if s.capture.log != nil && !s.capture.isInStep {
		s.capture.write('c', c.AppendTo(nil))
		s.capture.isInStep = true
		defer func() { s.capture.isInStep = false }()
	}
	return s.originalStep(c)
}

func (s *State) Settle() {
	s.originalSettle()
	if s.capture.log != nil {
		captureMutex.Lock()
		defer captureMutex.Unlock()
		settledCaptures[string(s.rec.Get("m"))] = s.capture
	}
}
