// Package groups makes the inputs of a stage that groups or spreads the inputs of earlier jobs.
//
// Keys come from inputs, and never from results, so all groups are known before any member has run.
// To spread is to combine each input or group with each of the stage's own inputs.
package groups

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/command/argv"
)

// Limits of a stage that groups or spreads.
const (
	MaxInputs = 1_000_000
	// MaxRanges is the number of separate ranges of inputs in one group. It repeats the limit of the
	// scheduler.
	MaxRanges = 100_000
)

// ErrLimit is wrapped by the errors about these limits.
var ErrLimit = errors.New("the stage is too large")

// Job is an earlier job.
type Job struct {
	ID     string
	Inputs iter.Seq2[json.RawMessage, error]
}

// Stage has the inputs of a stage: each of its groups with each of its own inputs.
type Stage struct {
	groups []group
	own    [][]argv.Column // one empty element if the stage does not spread
	jobs   int
}

// group is a group, or one input of the earlier jobs if the stage has no keys.
type group struct {
	input   json.RawMessage
	members []*api.Members // for each job; nil without keys
}

// New returns the stage that follows some jobs. Without keys, they must have the same inputs, and New
// reads only the first. own is nil unless the stage spreads. New returns the errors of the sequences
// as they are, and all others as an *Error.
func New(jobs []Job, keyTexts []string, own iter.Seq2[json.RawMessage, error]) (*Stage, error) {
	s := &Stage{jobs: len(jobs), own: make([][]argv.Column, 1)}
	keys, err := parseKeys(keyTexts)
	switch {
	case err != nil:
	case len(keys) > 0:
		err = s.addGroups(jobs, keys)
	default:
		err = s.addEach(jobs[0])
	}
	if err == nil && own != nil {
		err = s.addOwn(own, jobs[0].ID)
	}
	return s, err
}

// Error is a mistake in the description of a stage.
type Error struct{ error }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.error }

func errorf(format string, args ...any) error { return &Error{fmt.Errorf(format, args...)} }

var errTooManyInputs = errorf("%w: a stage that groups or spreads can have %d inputs", ErrLimit, MaxInputs)

func parseKeys(texts []string) (keys []argv.Key, err error) {
	for _, text := range texts {
		key, err := argv.ParseKey(text)
		if err != nil {
			return nil, errorf("the key %.100q %w", text, err)
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func (s *Stage) addEach(job Job) error {
	for input, err := range job.Inputs {
		if err != nil {
			return err
		}
		if len(s.groups) == MaxInputs {
			return errTooManyInputs
		}
		s.groups = append(s.groups, group{input: slices.Clone(input)})
	}
	return nil
}

// addGroups adds a group for each key of the first job, in the order of their first appearance.
func (s *Stage) addGroups(jobs []Job, keys []argv.Key) error {
	const advice = "all jobs of a grouped stage must have the same keys"
	indexes := map[string]int{} // of the groups, by their joined texts
	for i, job := range jobs {
		var position uint64
		for input, err := range job.Inputs {
			if err != nil {
				return err
			}
			texts, err := argv.KeysOf(input, keys)
			if errors.Is(err, argv.ErrNoColumn) {
				err = fmt.Errorf(`%w; "farm map" keeps the columns that its function does not read only with --with-inputs`, err)
			}
			if err != nil {
				return errorf("cannot group input %d of job %s, %.200s: %w", position, job.ID, input, err)
			}
			joined := fmt.Sprintf("%q", texts)
			index, isKnown := indexes[joined]
			switch {
			case isKnown:
			case i > 0:
				return errorf("job %s has the key %.200s, which job %s lacks; %s", job.ID, inputOf(keys, texts), jobs[0].ID, advice)
			case len(s.groups) == MaxInputs:
				return errTooManyInputs
			default:
				index = len(s.groups)
				indexes[joined] = index
				s.groups = append(s.groups, group{input: inputOf(keys, texts), members: make([]*api.Members, len(jobs))})
			}
			s.groups[index].add(i, position)
			position++
		}
	}
	for _, g := range s.groups {
		if i := slices.Index(g.members, nil); i >= 0 {
			return errorf("job %s has the key %.200s, which job %s lacks; %s", jobs[0].ID, g.input, jobs[i].ID, advice)
		}
		if count := g.countRanges(); count > MaxRanges {
			return errorf("%w: the members of the group %.200s lie in %d separate places, and the limit is %d; sort the inputs by their keys",
				ErrLimit, g.input, count, MaxRanges)
		}
	}
	return nil
}

// inputOf returns the input of a group, which has only its keys.
func inputOf(keys []argv.Key, texts []string) json.RawMessage {
	columns := make([]argv.Column, len(keys))
	for i, key := range keys {
		value, _ := plainjson.Marshal(texts[i]) // a text always has JSON
		columns[i] = argv.Column{Name: key.Name(), Value: value}
	}
	return argv.Object(columns)
}

// add appends a member in the job with an index.
func (g *group) add(job int, position uint64) {
	if g.members[job] == nil {
		g.members[job] = &api.Members{}
	}
	members := g.members[job]
	if n := len(members.Ranges); n > 0 && members.Ranges[n-1].First+members.Ranges[n-1].Count == position {
		members.Ranges[n-1].Count++
		return
	}
	members.Ranges = append(members.Ranges, &api.InputRange{First: position, Count: 1})
}

func (g *group) countRanges() (count int) {
	for _, members := range g.members {
		count += len(members.Ranges)
	}
	return count
}

// addOwn reads the stage's own inputs. Their names must be new.
func (s *Stage) addOwn(own iter.Seq2[json.RawMessage, error], job string) error {
	s.own = nil
	names := map[string]bool{} // in lower case, because placeholders match in any case
	for input, err := range own {
		if err != nil {
			return err
		}
		columns, isObject, err := argv.ColumnsOf(input)
		switch {
		case err != nil || !isObject:
			return errorf("the stage combines its own inputs with those of job %s, so each must be an object, and not %.100s", job, input)
		case (len(s.own)+1)*max(len(s.groups), 1) > MaxInputs:
			return errTooManyInputs
		}
		for _, column := range columns {
			names[strings.ToLower(column.Name)] = true
		}
		s.own = append(s.own, columns)
	}
	for _, g := range s.groups {
		columns, _, err := argv.ColumnsOf(g.input)
		if err != nil {
			return &Error{err}
		}
		if i := slices.IndexFunc(columns, func(c argv.Column) bool { return names[strings.ToLower(c.Name)] }); i >= 0 {
			return errorf("the inputs of job %s already have the column %q, so choose another name for this stage's own", job, columns[i].Name)
		}
	}
	return nil
}

// Len returns the number of inputs.
func (s *Stage) Len() uint64 { return uint64(len(s.groups) * len(s.own)) }

// Inputs yields the inputs. The stage's own values change fastest.
func (s *Stage) Inputs(yield func(json.RawMessage, error) bool) {
	for _, g := range s.groups {
		columns, _, _ := argv.ColumnsOf(g.input) // addOwn has checked the input
		for _, own := range s.own {
			input := g.input
			if len(own) > 0 && !argv.IsFailing(input) {
				input = argv.Object(slices.Concat(columns, own))
			}
			if !yield(input, nil) {
				return
			}
		}
	}
}

// Members returns the members of the input at a position, for each earlier job.
func (s *Stage) Members(position uint64) []*api.Members {
	index := position / uint64(len(s.own))
	if members := s.groups[index].members; members != nil {
		return members
	}
	return slices.Repeat([]*api.Members{{Ranges: []*api.InputRange{{First: index, Count: 1}}}}, s.jobs)
}

// Own returns the stage's own inputs. The input at position p has the one at p modulo their number.
func (s *Stage) Own() [][]argv.Column { return s.own }
