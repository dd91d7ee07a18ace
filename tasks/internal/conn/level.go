package conn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"farm/api"
	"farm/internal/taskopts"
	"farm/internal/work/feature"
	"farm/internal/work/kinds"
)

// Has reports whether the farm has a feature.
func (c *Conn) Has(ctx context.Context, f feature.Feature) (bool, error) {
	return c.atLevel(ctx, f.Level())
}

// SeemsToHave is Has for a caller that continues as with an older farm after a "no". It asks only the
// client's node, so that the calls to such a farm stay cheap.
func (c *Conn) SeemsToHave(ctx context.Context, f feature.Feature) (bool, error) {
	return c.seemsAtLevel(ctx, f.Level())
}

// Require returns ErrInvalid unless the farm has a feature.
func (c *Conn) Require(ctx context.Context, f feature.Feature) error {
	ok, err := c.Has(ctx, f)
	if err == nil && !ok {
		err = fmt.Errorf("%w: %w", ErrInvalid, f.Refusal())
	}
	return err
}

// atLevel reports whether the farm has the given feature level or a higher one. The client's node can be
// behind, so only the leader denies a level.
func (c *Conn) atLevel(ctx context.Context, level uint64) (bool, error) {
	if ok, err := c.seemsAtLevel(ctx, level); ok || err != nil {
		return ok, err
	}
	// With Own, the leader of an earlier release does not compute the hashes of all states.
	return c.askLevel(ctx, level, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{Members: true, Own: true}}})
}

func (c *Conn) seemsAtLevel(ctx context.Context, level uint64) (bool, error) {
	if c.level.Load() >= level {
		return true, nil
	}
	return c.askLevel(ctx, level, membersQuestion())
}

// askLevel reports whether the answer to a question for the status has at least the given level.
func (c *Conn) askLevel(ctx context.Context, level uint64, question *api.Call) (bool, error) {
	r, err := c.Do(ctx, question, false)
	if err != nil {
		return false, err
	}
	found := r.GetStatus().GetLevel()
	c.level.Store(found)
	return found >= level, nil
}

// CheckKind returns an error unless the farm accepts requests that state the kind. An older node would
// take such work for a cell.
func (c *Conn) CheckKind(ctx context.Context, k *kinds.Kind) error {
	if !k.Known() {
		return fmt.Errorf("%w: %w", ErrInvalid, k.CheckLevel(0))
	}
	level := max(k.Level, feature.StatedKinds.Level())
	ok, err := c.atLevel(ctx, level)
	if err == nil && !ok {
		err = fmt.Errorf("%w: this work of the kind %s needs feature level %d: upgrade all nodes", ErrInvalid, k.Name, level)
	}
	return err
}

// methodNeed is among the needs of each call of a method. Only the call of a deployed one states no kind.
var methodNeed = kinds.LevelCapability(feature.Methods.Level())

// CheckLevel returns an error if a node could misread a submission. s can be nil.
func (c *Conn) CheckLevel(ctx context.Context, s *api.Submit) error {
	for _, use := range [...]struct {
		feature.Feature
		used bool
	}{
		{feature.Resources, taskopts.AsksForResources(s)},
		{feature.LossLimit, s.GetFailAfterLosses() != 0},
		{feature.FailedFiles, s.GetWork().GetKeepFailedFiles()},
		{feature.Methods, s.GetKind() == string(kinds.Program) && s.GetNamespace() != ""},
		{feature.Reuse, s.GetReuse()},
		{feature.Deployments, s.GetKind() == "" && slices.Contains(s.GetNeeds(), methodNeed)},
	} {
		if !use.used {
			continue
		}
		if err := c.Require(ctx, use.Feature); err != nil {
			return err
		}
	}
	if name := s.GetKind(); name != "" {
		return c.CheckKind(ctx, kinds.Of(name, ""))
	}
	return nil
}

// ErrOlderFarm is the error for a call that the answering node does not know.
var ErrOlderFarm = fmt.Errorf("%w: %w: the leader runs an older version of farm; upgrade all nodes", ErrConflict, errors.ErrUnsupported)

// Inspect makes a read that nodes of older versions do not know.
func (c *Conn) Inspect(ctx context.Context, msg *api.Call) (*api.Reply, error) {
	r, err := c.Do(ctx, msg, false)
	if RefusedFor(err, api.Reason_UNKNOWN_CALL) {
		return nil, ErrOlderFarm
	}
	return r, err
}
