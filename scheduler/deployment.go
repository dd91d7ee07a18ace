package scheduler

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A deployment gives all namespaces of a pattern one program, so that a call needs to name only a
// namespace and a method. Deploy adds a version, and switches the live calls to it in the same
// command. It refuses a version that could not run a waiting call, a loop or a schedule, unless the
// command has Force.

// deploy checks all patterns of a Deploy before it changes one, so they switch together or not at
// all.
func (s *State) deploy(c *record.Deploy) record.Result {
	switch {
	case s.Level < since.Deployments:
		return record.Refuse(record.Invalid, "programs can be deployed only from feature level %d on", since.Deployments)
	case c.NeedsServices() && s.Level < since.Services:
		return record.Refuse(record.Invalid, "a deployment can have types, slots and further or wider patterns only from feature level %d on", since.Services)
	case len(c.Others) >= kinds.MaxServicePatterns:
		return record.Refuse(record.Limit, "the service has %d patterns, the limit is %d", len(c.Others)+1, kinds.MaxServicePatterns)
	}
	plan := s.planSwitch(c)
	for i, p := range plan {
		if r := s.patternAllowed(p, plan[:i]); r.Code != record.OK {
			return r
		}
	}
	if !slices.ContainsFunc(plan, (*patternSwitch).isNew) { // all patterns have these versions already
		return record.Result{Code: record.Duplicate}
	}
	for _, p := range plan {
		if p.base != p.present().Version {
			return record.Refuse(record.Conflict, "deployment %s was changed meanwhile: deploy again", p.next.Pattern)
		}
		p.calls = s.live.CallsIn(p.next.Pattern)
		if !p.mayExclude() { // the search reads the body of each call
			continue
		}
		// Force cannot let such a call fail: the program still has its method, which would run on
		// the fields of the other type.
		if n := s.findCaller(p.next.Pattern, p.calls, p.next.Excludes); n.caller != "" {
			return record.Refuse(record.Conflict, "%s calls %.200s, but %s would serve only %s: end the calls of other types first%s",
				n.caller, n.method, p.next.Pattern, p.next.Type, n.advice)
		}
	}
	if objections := s.objectionsTo(plan); len(objections) > 0 && !c.Force {
		return record.Refuse(record.Conflict, "%s", strings.Join(objections, "\n"))
	}
	for _, p := range plan {
		s.switchPattern(p)
	}
	s.dropAverages() // of the durations in pools of slots that are gone now
	// Loops in the new namespaces lose their uncommitted rounds.
	s.steps.LoseDeployedStoreIntervals(s.DeploymentOf, s.Clock)
	return record.Result{Code: record.OK}
}

// patternSwitch is the change that a Deploy makes to one pattern.
type patternSwitch struct {
	next    record.Deployment
	base    uint64               // present version according to the client
	changed []string             // methods that cannot take all arguments of that version
	from    string               // the pattern so far, which differs from the next one if that widens it
	kept    []*record.Deployment // the versions so far, the oldest first
	calls   []*record.Task       // the live ones
}

// present returns the version so far, or a zero version.
func (p *patternSwitch) present() *record.Deployment {
	if len(p.kept) == 0 {
		return &record.Deployment{}
	}
	return p.kept[len(p.kept)-1]
}

// isNew reports whether the next version differs from the present one. Another commit with the same
// program does not count.
func (p *patternSwitch) isNew() bool {
	was, is := p.present(), &p.next
	servesTheSame := was.Pattern == is.Pattern && was.Type == is.Type && slices.Equal(was.Together, is.Together)
	return !servesTheSame || was.Slots != is.Slots || !bytes.Equal(was.AppendContent(nil), is.AppendContent(nil))
}

// mayExclude reports whether a pattern can cease to serve some types.
func (p *patternSwitch) mayExclude() bool {
	staysTheSame := p.next.Type == p.present().Type && p.next.Pattern == p.from
	return p.next.Type != "" && !staysTheSame
}

// planSwitch returns the changes that a command asks for. All patterns get the same version number,
// which is one above the newest that any of them has.
func (s *State) planSwitch(c *record.Deploy) (plan []*patternSwitch) {
	var together []string
	var newest uint64
	for _, part := range c.Parts() {
		p := &patternSwitch{next: part.Deployment, base: part.Base, changed: part.Changed, from: part.Deployment.Pattern}
		if s.deployments.Find(p.from) == nil && part.Widens != "" { // a repeated client call finds the wider pattern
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
		p.next.By, p.next.Created = s.access.Actor, s.Clock
		p.next.Version, p.next.Together = newest+1, together
	}
	return plan
}

// patternAllowed checks a new version by itself, against the deployments, and against the earlier
// patterns of its command.
func (s *State) patternAllowed(p *patternSwitch, earlier []*patternSwitch) record.Result {
	if r := record.FirstRefusal(p.next.PartsAllowed(), p.next.SizesAllowed()); r.Code != record.OK {
		return r
	}
	pattern, count := p.next.Pattern, len(s.deployments.Present())
	// p.from is matched like a name, so only a star of pattern matches a star in it.
	if !record.Matches(pattern, p.from) {
		return record.Refuse(record.Invalid, "%s does not include all namespaces of %.200s", pattern, p.from)
	}
	for _, other := range earlier {
		if overlap(other.next.Pattern, pattern) {
			return record.Refuse(record.Invalid, "a namespace can match both %s and %s: choose patterns without a common name", other.next.Pattern, pattern)
		}
		if len(other.kept) == 0 { // an earlier pattern of the command is a new deployment
			count++
		}
	}
	if len(p.kept) == 0 && count >= record.MaxDeployments {
		return record.Refuse(record.Limit, "there are %d deployments, which is the limit", record.MaxDeployments)
	}
	for _, other := range s.deployments.Present() {
		if other.Pattern != p.from && overlap(other.Pattern, pattern) {
			return record.Refuse(record.Conflict, "a namespace can match both %s and the deployment %s, but it runs only one program: "+
				"deploy to %[2]s, or choose another pattern", pattern, other.Pattern)
		}
	}
	return s.deploymentAllowed(&p.next)
}

// overlap reports whether some text matches both patterns. If both have a star, each star can match
// the whole middle of the other pattern. So only the texts before the first star and behind the
// last one count: "a*x" overlaps "ab*", but not "b*".
func overlap(a, b string) bool {
	headA, _, openA := strings.Cut(a, "*")
	headB, _, openB := strings.Cut(b, "*")
	if !openA {
		return record.Matches(b, a)
	}
	if !openB {
		return record.Matches(a, b)
	}
	tailA, tailB := a[strings.LastIndex(a, "*")+1:], b[strings.LastIndex(b, "*")+1:]
	headsAgree := strings.HasPrefix(headA, headB) || strings.HasPrefix(headB, headA)
	tailsAgree := strings.HasSuffix(tailA, tailB) || strings.HasSuffix(tailB, tailA)
	return headsAgree && tailsAgree
}

// deploymentAllowed checks the needs and the files of a new version.
func (s *State) deploymentAllowed(d *record.Deployment) record.Result {
	options := &record.TaskOptions{Work: string(kinds.Program), Needs: d.Needs, Requires: d.Requires}
	if r := record.FirstRefusal(options.Allowed(s.moment().Horizon()), s.access.KindAllowed(options, s.Level)); r.Code != record.OK {
		return r
	}
	if r := s.queues.RequirementsAllowed(options, s.Level); r.Code != record.OK {
		return r
	}
	return s.blobs.AdmitAttachments(d.Attached, options.WorkKind(), &blobs.NewFiles{}, s.Level)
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
			named = append(named, leftOut...) // so that each pattern is named only once
			texts = append(texts, fmt.Sprintf("%s switches together with %s: name all patterns of the service; "+
				"--force separates them, and the others keep their version", p.from, strings.Join(leftOut, ", ")))
		}
		cannotRun := func(method string) bool { return !p.next.HasMethod(method) || slices.Contains(p.changed, method) }
		if n := s.findCaller(p.next.Pattern, p.calls, cannotRun); n.caller != "" {
			texts = append(texts, fmt.Sprintf("%s calls %.200s, which the new version lacks or has changed: keep that method and add the new one "+
				"under another name, or end its calls first; --force lets them fail%s", n.caller, n.method, n.advice))
		}
		if text := objectionOfOwnCode(&p.next, s.lasting(forCallers)); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// switchPattern makes the next version the present one.
func (s *State) switchPattern(p *patternSwitch) {
	next := &p.next
	if p.from != next.Pattern { // the earlier versions get the wider pattern too, so no rollback leaves an object without code
		s.deployments.Widen(p.from, next.Pattern, p.kept)
	}
	s.blobs.Hold(next.Attached)
	s.deployments.PutVersion(next)
	// Remove the oldest versions beyond KeptVersions.
	s.deployments.RemoveVersions(p.kept[:max(len(p.kept)+1-record.KeptVersions, 0)], &s.blobs, s.Clock)
	s.switchCalls(p.calls, s.deployments.MakePresent(*next))
	s.access.AuditDeployment(next, s.moment())
}

func (s *State) removeDeployment(c *record.RemoveDeployment) record.Result {
	if s.deployments.Find(c.Pattern) == nil {
		return record.Refuse(record.NotFound, "there is no deployment %.200s", c.Pattern)
	}
	calls := s.live.CallsIn(c.Pattern)
	if n := s.findCaller(c.Pattern, calls, func(string) bool { return true }); n.caller != "" && !c.Force {
		return record.Refuse(record.Conflict, "%s calls %.200s, and needs the deployment: end its calls first, or let --force cancel them%s", n.caller, n.method, n.advice)
	}
	if left := s.cancelCalls(active.PendingEvent{Name: c.Pattern}, calls); len(left) > 0 {
		// Later entries cancel the rest. Until then these calls have no deployment, as they would
		// after Load.
		s.switchCalls(left, nil)
	}
	s.deployments.RemoveVersions(s.Versions(c.Pattern), &s.blobs, s.Clock)
	s.deployments.Remove(c.Pattern)
	s.dropAverages()
	return record.Result{Code: record.OK}
}

// Deployments returns the present versions of all deployments, sorted by pattern. The caller must
// not change the list.
func (s *State) Deployments() []*record.Deployment { return s.deployments.Present() }

// Versions returns the kept versions of a deployment, the oldest first.
func (s *State) Versions(pattern string) []*record.Deployment {
	if s.deployments.Find(pattern) == nil {
		return nil
	}
	// The slash ends the pattern in the keys of the records.
	return s.deployments.Versions(pattern + "/")
}

// DeploymentOf returns the present version for a namespace, or nil.
func (s *State) DeploymentOf(namespace string) *record.Deployment { return s.deployments.Of(namespace) }

// ServiceOf returns the sorted patterns that switch together with a present version, including its
// own. It returns nil if there is no other one. Unlike Deployment.Together, the list lacks the
// patterns that have left since.
func (s *State) ServiceOf(d *record.Deployment) (patterns []string) {
	for _, pattern := range d.Together {
		if d.SwitchesWith(s.deployments.Find(pattern)) {
			patterns = append(patterns, pattern)
		}
	}
	if len(patterns) < 2 {
		return nil
	}
	return patterns
}

// These are the command specs of the commands about deployments. The type rules explains the
// fields.

var deployRules = rules[*record.Deploy]{
	right:     mayRun[*record.Deploy],
	covers:    func(_ *State, t *record.Token, c *record.Deploy) record.Result { return t.CoversDeploy(c) },
	starts:    changesProgram[*record.Deploy],
	lends:     no,
	adds:      never[*record.Deploy], // its uploads add the data
	backlog:   never[*record.Deploy],
	holds:     admitsItsValues[*record.Deploy],
	audit:     nothing[*record.Deploy], // switchPattern adds an event for each pattern
	review:    nothing[*record.Deploy],
	continues: never[*record.Deploy],
	paused:    pauseRefuses[*record.Deploy],
}

var removeDeploymentRules = rules[*record.RemoveDeployment]{
	right:     mayRun[*record.RemoveDeployment],
	covers:    (*State).coversRemoveDeployment,
	starts:    changesProgram[*record.RemoveDeployment],
	lends:     no,
	adds:      never[*record.RemoveDeployment],
	backlog:   never[*record.RemoveDeployment],
	holds:     holdsNothing[*record.RemoveDeployment],
	audit:     (*State).auditRemoveDeployment,
	review:    nothing[*record.RemoveDeployment],
	continues: (*State).deploymentStillCancels,
	paused:    pauseRemoves[*record.RemoveDeployment],
}

// changesProgram demands the allowance for programs from a token that changes a deployment.
func changesProgram[C record.Command](*State, C) startedWork {
	return startedWork{options: &record.TaskOptions{Work: string(kinds.Program)}}
}

func (*State) coversRemoveDeployment(t *record.Token, c *record.RemoveDeployment) record.Result {
	return t.CoversNamespace(c.Pattern)
}

func (s *State) auditRemoveDeployment(c *record.RemoveDeployment) {
	s.access.Audit(s.moment(), access.UserEvents, "deployment.remove", c.Pattern, "")
}

func (s *State) deploymentStillCancels(c *record.RemoveDeployment) bool {
	return s.pending.Cancelled.Has(c.Pattern)
}
