package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// A service is a set of deployments that have got their present versions from one command. Each pattern stays a deployment,
// with its own methods, description and earlier versions. This file has the encoding of all that the level services adds.

// switchesWith reports whether two present versions belong to one service. Equal lists come from the same command, because a
// later command with that list would have replaced both. other can be nil.
func (d *Deployment) switchesWith(other *Deployment) bool {
	return other != nil && len(d.Together) > 0 && slices.Equal(d.Together, other.Together)
}

// ServiceOf returns the sorted patterns that switch together with a present version, including its own. It returns nil if
// there is no other one. Unlike Deployment.Together, the list lacks the patterns that have left since.
func (s *State) ServiceOf(d *Deployment) (patterns []string) {
	for _, pattern := range d.Together {
		if i, found := s.deployments.position(pattern); found && d.switchesWith(s.deployments.present[i]) {
			patterns = append(patterns, pattern)
		}
	}
	if len(patterns) < 2 {
		return nil
	}
	return patterns
}

// parts returns one command for each pattern.
func (c *Deploy) parts() []Deploy { return append([]Deploy{*c}, c.Others...) }

// coversDeploy checks the patterns of a token. Only a star in one of them matches a star of a deployment, so the token also
// covers a pattern that is widened. The messages of a deployment use the default queue.
func (t *Token) coversDeploy(c *Deploy) Result {
	for _, part := range c.parts() {
		if r := t.CoversNamespace(part.Deployment.Pattern); r.Code != OK {
			return r
		}
	}
	return t.CoversQueue(DefaultQueue)
}

func (c *Deploy) needsServices() bool {
	return c.Widens != "" || len(c.Others) > 0 || c.Deployment.hasServiceFields()
}

func (c *Deploy) appendService(b []byte) []byte {
	b = c.appendPart(append(b, cmdDeployService))
	b = wire.AppendUint(b, uint64(len(c.Others)))
	for i := range c.Others {
		b = c.Others[i].appendPart(b)
	}
	return wire.AppendBool(b, c.Force)
}

func readService(r *wire.Reader) *Deploy {
	c := readDeployPart(r)
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		c.Others = append(c.Others, readDeployPart(r))
	}
	c.Force = r.Bool()
	return &c
}

func (c *Deploy) appendPart(b []byte) []byte {
	b = c.Deployment.appendServiceFields(c.Deployment.append(b))
	b = wire.AppendUint(b, c.Base)
	b = appendStrings(b, c.Changed)
	return wire.AppendString(b, c.Widens)
}

func readDeployPart(r *wire.Reader) Deploy {
	d := readDeployment(r)
	d.readServiceFields(r)
	return Deploy{Deployment: d, Base: r.Uint(), Changed: readStrings(r), Widens: r.String()}
}

func (d *Deployment) hasServiceFields() bool {
	return d.Type != "" || len(d.Together) > 0 || d.Commit != "" || d.Slots != 0
}

func (d *Deployment) appendServiceFields(b []byte) []byte {
	b = wire.AppendString(b, d.Type)
	b = appendStrings(b, d.Together)
	b = wire.AppendString(b, d.Commit)
	return wire.AppendUint(b, uint64(d.Slots))
}

func (d *Deployment) readServiceFields(r *wire.Reader) {
	d.Type = r.String()
	d.Together = readStrings(r)
	d.Commit = r.String()
	d.Slots = uint32(r.Uint())
}
