package scheduler_test

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// This file is a model of the promises in docs/tasks.md#retention. It uses nothing of the
// scheduler.

const (
	day  = int64(24 * time.Hour)
	week = 7 * day
)

// ended is a finished task or job that the farm must have.
type ended struct {
	id        string
	job       bool
	at, until int64
	line      *line // nil after its removal
}

// line has the tasks or jobs of a class with the same retention period, the oldest first.
type line struct {
	all  []*ended
	size int   // without removed ones
	cut  int64 // end of the newest one that a limit has removed
}

// promises knows which finished tasks and jobs a farm must have.
type promises struct {
	limit int // a million at the real limits
	tasks map[string]*ended
	lines map[string]*line
	// recent has the last tasks that count towards the limit of succeeded tasks. Those of other
	// classes are nil.
	recent  []*ended
	removed []*ended // since the last check
	early   bool     // the farm has the feature level 4, in which each task without Keep counts towards that limit
}

func (l *line) oldest() *ended {
	for len(l.all) > 0 && l.all[0].line == nil {
		l.all[0] = nil
		l.all = l.all[1:]
	}
	if len(l.all) == 0 {
		return nil
	}
	return l.all[0]
}

func (p *promises) line(class string) *line {
	if p.lines[class] == nil {
		p.lines[class] = &line{}
	}
	return p.lines[class]
}

func (p *promises) add(class string, e *ended) *line {
	e.line = p.line(class)
	e.line.all = append(e.line.all, e)
	e.line.size++
	if !e.job {
		p.tasks[e.id] = e
	}
	return e.line
}

func (p *promises) remove(e *ended) {
	e.line.size--
	e.line = nil
	if !e.job {
		delete(p.tasks, e.id)
	}
	p.removed = append(p.removed, e)
}

func (p *promises) displace(e *ended) {
	e.line.cut = e.at
	p.remove(e)
}

// total returns the number of tasks and jobs in the classes with a prefix, and the line with the
// most.
func (p *promises) total(prefix string) (n int, most *line) {
	for _, class := range slices.Sorted(maps.Keys(p.lines)) {
		if l := p.lines[class]; strings.HasPrefix(class, prefix) {
			n += l.size
			if most == nil || l.size > most.size {
				most = l
			}
		}
	}
	return n, most
}

// canKeep reports whether the farm must accept a task with Keep.
func (p *promises) canKeep() bool {
	n, _ := p.total("keep")
	return n < 2*p.limit
}

// countRecent counts a task towards the limit of succeeded tasks. e is nil unless that limit can
// remove it.
func (p *promises) countRecent(e *ended) {
	p.recent = append(p.recent, e)
	if len(p.recent) <= p.limit {
		return
	}
	if old := p.recent[0]; old != nil && old.line != nil {
		p.displace(old)
	}
	p.recent[0] = nil
	p.recent = p.recent[1:]
}

// taskEnds records the end of a task.
func (p *promises) taskEnds(w *work, now int64) {
	e := &ended{id: w.id, at: now, until: now + week}
	switch {
	case w.keep != 0:
		e.until = now + w.keep
		class := "keep "
		if p.early {
			class = "early keep "
		}
		p.add(class+time.Duration(w.keep).String(), e)
	case w.fails:
		own := p.add("failed "+w.queue, e)
		if all, most := p.total("failed"); own.size > p.limit {
			p.displace(own.oldest())
		} else if all > 2*p.limit {
			p.displace(most.oldest())
		}
		if p.early {
			p.countRecent(nil)
		}
	case w.job != "":
		if own := p.add("results", e); own.size > p.limit {
			p.displace(own.oldest())
		}
		p.countRecent(nil)
	default:
		p.add("succeeded", e)
		p.countRecent(e)
	}
}

// jobEnds records the end of a job whose tasks have the option keep.
func (p *promises) jobEnds(id string, keep, now int64) {
	class := "jobs"
	if keep > week {
		class = "keep jobs"
	}
	p.add(class, &ended{id: id, job: true, at: now, until: now + max(keep, week)})
	if p.early {
		p.countRecent(nil)
	}
}

// expire removes all whose retention period is over.
func (p *promises) expire(now int64) {
	for _, l := range p.lines {
		for e := l.oldest(); e != nil && e.until <= now; e = l.oldest() {
			p.remove(e)
		}
	}
}

// stay returns the real retention of a class.
func (p *promises) stay(class string, now int64) int64 { return min(now-p.line(class).cut, week) }
