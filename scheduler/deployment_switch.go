package scheduler

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// This file applies Deploy. It checks all patterns before it changes one, so they switch together or not at all.

// patternSwitch is the change that a Deploy makes to one pattern.
type patternSwitch struct {
	next    Deployment
	base    uint64
	changed []string
	from    string        // the pattern so far, which differs from the next one if that widens it
	kept    []*Deployment // the versions so far, the oldest first
	calls   []*TaskRecord // the live ones
}

// present returns the version so far, or a zero version.
func (p *patternSwitch) present() *Deployment {
	if len(p.kept) == 0 {
		return &Deployment{}
	}
	return p.kept[len(p.kept)-1]
}

// isNew reports whether the next version differs from the present one. Another commit with the same program does not count.
func (p *patternSwitch) isNew() bool {
	was, is := p.present(), &p.next
	servesTheSame := was.Pattern == is.Pattern && was.Type == is.Type && slices.Equal(was.Together, is.Together)
	return !servesTheSame || was.Slots != is.Slots || !bytes.Equal(was.appendContent(nil), is.appendContent(nil))
}

func (s *State) deploy(c *Deploy) Result {
	switch {
	case s.Level < Deployments:
		return refuse(Invalid, "programs can be deployed only from feature level %d on", Deployments)
	case c.needsServices() && s.Level < services:
		return refuse(Invalid, "a deployment can have types, slots and further or wider patterns only from feature level %d on", services)
	case len(c.Others) >= kinds.MaxServicePatterns:
		return refuse(Limit, "the service has %d patterns, the limit is %d", len(c.Others)+1, kinds.MaxServicePatterns)
	}
	plan := s.planSwitch(c)
	for i, p := range plan {
		if r := s.patternAllowed(p, plan[:i]); r.Code != OK {
			return r
		}
	}
	if !slices.ContainsFunc(plan, (*patternSwitch).isNew) {
		return Result{Code: Duplicate}
	}
	for _, p := range plan {
		if p.base != p.present().Version {
			return refuse(Conflict, "deployment %s was changed meanwhile: deploy again", p.next.Pattern)
		}
		p.calls = s.live.callsIn(p.next.Pattern)
		if !p.mayExclude() { // the search reads the body of each call
			continue
		}
		// Force cannot let such a call fail: the program still has its method, which would run on the fields of the other type.
		if n := s.findCaller(p.next.Pattern, p.calls, p.next.excludes); n.caller != "" {
			return refuse(Conflict, "%s calls %.200s, but %s would serve only %s: end the calls of other types first%s",
				n.caller, n.method, p.next.Pattern, p.next.Type, n.advice)
		}
	}
	if objections := s.objectionsTo(plan); len(objections) > 0 && !c.Force {
		return refuse(Conflict, "%s", strings.Join(objections, "\n"))
	}
	for _, p := range plan {
		s.switchPattern(p)
	}
	s.dropAverages()
	s.steps.loseDeployedStretches(s.DeploymentOf, s.Clock)
	return Result{Code: OK}
}

// planSwitch returns the changes that a command asks for. All patterns get the same number, which is new to each of them.
func (s *State) planSwitch(c *Deploy) (plan []*patternSwitch) {
	var together []string
	var newest uint64
	for _, part := range c.parts() {
		p := &patternSwitch{next: part.Deployment, base: part.Base, changed: part.Changed, from: part.Deployment.Pattern}
		if _, exists := s.deployments.position(p.from); !exists && part.Widens != "" { // a repeated client call finds the wider pattern
			p.from = part.Widens
		}
		p.kept = s.Versions(p.from)
		newest = max(newest, p.present().Version)
		plan = append(plan, p)
		if len(c.Others) > 0 {
			together = append(together, p.next.Pattern)
		}
	}
	slices.Sort(together)
	for _, p := range plan {
		p.next.By, p.next.Created = s.access.actor, s.Clock
		p.next.Version, p.next.Together = newest+1, together
	}
	return plan
}

// patternAllowed checks a new version by itself, against the deployments, and against the earlier patterns of its command.
func (s *State) patternAllowed(p *patternSwitch, earlier []*patternSwitch) Result {
	if r := firstRefusal(p.next.partsAllowed(), p.next.sizesAllowed()); r.Code != OK {
		return r
	}
	pattern, count := p.next.Pattern, len(s.deployments.present)
	if !matches(pattern, p.from) { // only a star matches a star
		return refuse(Invalid, "%s does not include all namespaces of %.200s", pattern, p.from)
	}
	for _, other := range earlier {
		if overlap(other.next.Pattern, pattern) {
			return refuse(Invalid, "a namespace can match both %s and %s: choose patterns without a common name", other.next.Pattern, pattern)
		}
		if len(other.kept) == 0 {
			count++
		}
	}
	if len(p.kept) == 0 && count >= maxDeployments {
		return refuse(Limit, "there are %d deployments, which is the limit", maxDeployments)
	}
	for _, other := range s.deployments.present {
		if other.Pattern != p.from && overlap(other.Pattern, pattern) {
			return refuse(Conflict, "a namespace can match both %s and the deployment %s, but it runs only one program: "+
				"deploy to %[2]s, or choose another pattern", pattern, other.Pattern)
		}
	}
	return s.deploymentAllowed(&p.next)
}

// mayExclude reports whether a pattern can cease to serve some types.
func (p *patternSwitch) mayExclude() bool {
	staysTheSame := p.next.Type == p.present().Type && p.next.Pattern == p.from
	return p.next.Type != "" && !staysTheSame
}

// objectionsTo returns the reasons against a switch that Force overrides.
func (s *State) objectionsTo(plan []*patternSwitch) (texts []string) {
	var named []string
	for _, p := range plan {
		named = append(named, p.from)
	}
	for _, p := range plan {
		leftOut := slices.DeleteFunc(s.ServiceOf(p.present()), func(pattern string) bool { return slices.Contains(named, pattern) })
		if len(leftOut) > 0 {
			named = append(named, leftOut...)
			texts = append(texts, fmt.Sprintf("%s switches together with %s: name all patterns of the service; "+
				"--force separates them, and the others keep their version", p.from, strings.Join(leftOut, ", ")))
		}
		cannotRun := func(method string) bool { return !p.next.hasMethod(method) || slices.Contains(p.changed, method) }
		if n := s.findCaller(p.next.Pattern, p.calls, cannotRun); n.caller != "" {
			texts = append(texts, fmt.Sprintf("%s calls %.200s, which the new version lacks or has changed: keep that method and add the new one "+
				"under another name, or end its calls first; --force lets them fail%s", n.caller, n.method, n.advice))
		}
		if text := p.next.objectionOfOwnCode(s.lasting(forCallers)); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// objectionOfOwnCode names a running loop whose next part a version would refuse because of its
// program, files or grants, or returns "". The tasks of a schedule drop these instead.
func (d *Deployment) objectionOfOwnCode(callers iter.Seq[lastingWork]) string {
	for w := range callers {
		if w.kind != lastingLoop || !w.callsIn(d.Pattern) {
			continue
		}
		if other := d.differenceTo(w.next.Options); other != "" {
			return fmt.Sprintf("%s brings %s, which the new version would refuse: stop the loop first, and after the switch "+
				"resume it with only the name of its method; --force lets it fail%s", w.label(), other, w.howToStop())
		}
	}
	return ""
}

// switchPattern makes the next version the present one.
func (s *State) switchPattern(p *patternSwitch) {
	next := &p.next
	if p.from != next.Pattern { // the earlier versions get the wider pattern too, so no rollback leaves an object without code
		s.deployments.remove(p.from)
		for _, d := range p.kept {
			narrowKey := d.key()
			d.Pattern = next.Pattern
			s.rec.Put(d.key(), d.record())
			s.rec.Delete(narrowKey)
		}
	}
	s.blobs.hold(next.Attached)
	s.rec.Put(next.key(), next.record())
	s.deployments.removeVersions(p.kept[:max(len(p.kept)+1-keptVersions, 0)], &s.blobs, s.Clock)
	s.switchCalls(p.calls, s.deployments.makePresent(*next))
	s.access.auditDeployment(next, s.moment())
}
