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
//
// One Deploy can name several patterns, which then form a service and switch together. It can also
// widen a pattern, as from "acct-eu-*" to "acct-*".

// deploy checks all patterns of a Deploy before it changes one, so they switch together or not at
// all.
func (s *State) deploy(cmd *record.Deploy) record.Result {
	switch {
	case s.Level < since.Deployments:
		return record.Refuse(record.Invalid, "programs can be deployed only from feature level %d on", since.Deployments)
	case cmd.NeedsServices() && s.Level < since.Services:
		return record.Refuse(record.Invalid, "a deployment can have types, slots and further or wider patterns only from feature level %d on", since.Services)
	case len(cmd.Others) >= kinds.MaxServicePatterns:
		return record.Refuse(record.Limit, "the service has %d patterns, the limit is %d", len(cmd.Others)+1, kinds.MaxServicePatterns)
	}
	plan := s.planSwitch(cmd)
	for i, change := range plan {
		if r := s.patternAllowed(change, plan[:i]); r.Code != record.OK {
			return r
		}
	}
	if !slices.ContainsFunc(plan, (*patternSwitch).isNew) { // all patterns have these versions already
		return record.Result{Code: record.Duplicate}
	}
	for _, change := range plan {
		if change.baseVersion != change.present().Version {
			return record.Refuse(record.Conflict, "deployment %s was changed meanwhile: deploy again", change.next.Pattern)
		}
		change.calls = s.live.CallsIn(change.next.Pattern)
		if !change.mayExclude() { // spares the search below, which reads the body of each call
			continue
		}
		// A deployment can limit its pattern to one type of object. Force does not override the
		// calls of other types: the program still has their methods, which would run on the fields
		// of the wrong type.
		if needed := s.findCaller(change.next.Pattern, change.calls, change.next.Excludes); needed.caller != "" {
			return record.Refuse(record.Conflict, "%s calls %.200s, but %s would serve only %s: end the calls of other types first%s",
				needed.caller, needed.method, change.next.Pattern, change.next.Type, needed.advice)
		}
	}
	if objections := s.objectionsTo(plan); len(objections) > 0 && !cmd.Force {
		return record.Refuse(record.Conflict, "%s", strings.Join(objections, "\n"))
	}
	for _, change := range plan {
		s.switchPattern(change)
	}
	s.dropUnusedAverages()
	// Loops in the new namespaces lose their uncommitted rounds.
	s.steps.LoseDeployedStoreIntervals(s.DeploymentOf, s.Clock)
	return record.Result{Code: record.OK}
}

// patternSwitch is the change that a Deploy makes to one pattern.
type patternSwitch struct {
	next           record.Deployment
	baseVersion    uint64               // present version according to the client
	changedMethods []string             // methods that no longer take all arguments of that version
	oldPattern     string               // differs from next.Pattern if the command widens the pattern
	oldVersions    []*record.Deployment // the kept versions of oldPattern, the oldest first
	calls          []*record.Task       // the live calls in the namespaces of next.Pattern
}

// present returns the version so far, or a zero version.
func (p *patternSwitch) present() *record.Deployment {
	if len(p.oldVersions) == 0 {
		return &record.Deployment{}
	}
	return p.oldVersions[len(p.oldVersions)-1]
}

// isNew reports whether the next version differs from the present one. Another Git commit with the
// same program does not count.
func (p *patternSwitch) isNew() bool {
	present, next := p.present(), &p.next
	servesTheSame := present.Pattern == next.Pattern && present.Type == next.Type && slices.Equal(present.Together, next.Together)
	return !servesTheSame || present.Slots != next.Slots || !bytes.Equal(present.AppendContent(nil), next.AppendContent(nil))
}

// mayExclude reports whether the switch can limit namespaces to one type of object, which so far
// could have other types.
func (p *patternSwitch) mayExclude() bool {
	staysTheSame := p.next.Type == p.present().Type && p.next.Pattern == p.oldPattern
	return p.next.Type != "" && !staysTheSame
}

// planSwitch returns the changes that a command asks for. All patterns get the same version number,
// which is one above the newest that any of them has.
func (s *State) planSwitch(cmd *record.Deploy) (plan []*patternSwitch) {
	var together []string
	var newest uint64
	for _, part := range cmd.Parts() {
		change := &patternSwitch{
			next:           part.Deployment,
			baseVersion:    part.Base,
			changedMethods: part.Changed,
			oldPattern:     part.Deployment.Pattern,
		}
		if s.deployments.Find(change.oldPattern) == nil && part.Widens != "" { // a repeated client call finds the wider pattern
			change.oldPattern = part.Widens
		}
		change.oldVersions = s.Versions(change.oldPattern)
		newest = max(newest, change.present().Version)
		plan = append(plan, change)
		if len(cmd.Others) > 0 {
			together = append(together, change.next.Pattern)
		}
	}
	slices.Sort(together)
	for _, change := range plan {
		change.next.By, change.next.Created = s.access.Actor, s.Clock
		change.next.Version = newest + 1
		change.next.Together = together
	}
	return plan
}

// patternAllowed checks a new version by itself, against the deployments, and against the earlier
// patterns of its command.
func (s *State) patternAllowed(change *patternSwitch, earlier []*patternSwitch) record.Result {
	if r := record.FirstRefusal(change.next.PartsAllowed(), change.next.SizesAllowed()); r.Code != record.OK {
		return r
	}
	pattern := change.next.Pattern
	count := len(s.deployments.Present())
	// The old pattern is matched like a name, so only a star in the new pattern matches its stars.
	if !record.Matches(pattern, change.oldPattern) {
		return record.Refuse(record.Invalid, "%s does not include all namespaces of %.200s", pattern, change.oldPattern)
	}
	for _, other := range earlier {
		if overlap(other.next.Pattern, pattern) {
			return record.Refuse(record.Invalid, "a namespace can match both %s and %s: choose patterns without a common name", other.next.Pattern, pattern)
		}
		if len(other.oldVersions) == 0 { // an earlier pattern of the command is a new deployment
			count++
		}
	}
	if len(change.oldVersions) == 0 && count >= record.MaxDeployments {
		return record.Refuse(record.Limit, "there are %d deployments, which is the limit", record.MaxDeployments)
	}
	for _, other := range s.deployments.Present() {
		if other.Pattern != change.oldPattern && overlap(other.Pattern, pattern) {
			return record.Refuse(record.Conflict, "a namespace can match both %s and the deployment %s, but it runs only one program: "+
				"deploy to %[2]s, or choose another pattern", pattern, other.Pattern)
		}
	}
	return s.deploymentAllowed(&change.next)
}

// overlap reports whether some text matches both patterns. If both have a star, each star can match
// the whole middle of the other pattern. So only the texts before the first star and behind the
// last one count: "a*x" overlaps "ab*", but not "b*".
func overlap(a, b string) bool {
	headA, _, hasStarA := strings.Cut(a, "*")
	headB, _, hasStarB := strings.Cut(b, "*")
	if !hasStarA {
		return record.Matches(b, a)
	}
	if !hasStarB {
		return record.Matches(a, b)
	}
	tailA, tailB := a[strings.LastIndex(a, "*")+1:], b[strings.LastIndex(b, "*")+1:]
	headsAgree := strings.HasPrefix(headA, headB) || strings.HasPrefix(headB, headA)
	tailsAgree := strings.HasSuffix(tailA, tailB) || strings.HasSuffix(tailB, tailA)
	return headsAgree && tailsAgree
}

// deploymentAllowed checks the needs and the files of a new version.
func (s *State) deploymentAllowed(deployment *record.Deployment) record.Result {
	options := &record.TaskOptions{Work: string(kinds.Program), Needs: deployment.Needs, Requires: deployment.Requires}
	if r := record.FirstRefusal(options.Allowed(s.moment().Horizon()), s.access.KindAllowed(options, s.Level)); r.Code != record.OK {
		return r
	}
	if r := s.queues.RequirementsAllowed(options, s.Level); r.Code != record.OK {
		return r
	}
	return s.blobs.AdmitAttachments(deployment.Attached, options.WorkKind(), &blobs.NewFiles{}, s.Level)
}

// objectionsTo returns the reasons against a switch that Force overrides.
func (s *State) objectionsTo(plan []*patternSwitch) (texts []string) {
	var named []string
	for _, change := range plan {
		named = append(named, change.oldPattern)
	}
	for _, change := range plan {
		// leftOut has the patterns of the same service that the command does not name.
		leftOut := slices.DeleteFunc(s.ServiceOf(change.present()), func(pattern string) bool { return slices.Contains(named, pattern) })
		if len(leftOut) > 0 {
			named = append(named, leftOut...) // so that each pattern is named only once
			texts = append(texts, fmt.Sprintf("%s switches together with %s: name all patterns of the service; "+
				"--force separates them, and the others keep their version", change.oldPattern, strings.Join(leftOut, ", ")))
		}
		cannotRun := func(method string) bool {
			return !change.next.HasMethod(method) || slices.Contains(change.changedMethods, method)
		}
		if needed := s.findCaller(change.next.Pattern, change.calls, cannotRun); needed.caller != "" {
			texts = append(texts, fmt.Sprintf("%s calls %.200s, which the new version lacks or has changed: keep that method and add the new one "+
				"under another name, or end its calls first; --force lets them fail%s", needed.caller, needed.method, needed.advice))
		}
		if text := objectionOfOwnCode(&change.next, s.lastingWorkFor(forCallers)); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// switchPattern makes the next version the present one.
func (s *State) switchPattern(change *patternSwitch) {
	next := &change.next
	if change.oldPattern != next.Pattern {
		// The earlier versions get the wider pattern too, so no rollback leaves an object without
		// code.
		s.deployments.Widen(change.oldPattern, next.Pattern, change.oldVersions)
	}
	s.blobs.Hold(next.Attached)
	s.deployments.PutVersion(next)
	excess := max(len(change.oldVersions)+1-record.KeptVersions, 0) // 1 for the new version
	s.deployments.RemoveVersions(change.oldVersions[:excess], &s.blobs, s.Clock)
	s.switchCalls(change.calls, s.deployments.MakePresent(*next))
	s.access.AuditDeployment(next, s.moment())
}

// removeDeployment removes all versions of a deployment. With Force, it cancels the live calls.
func (s *State) removeDeployment(cmd *record.RemoveDeployment) record.Result {
	if s.deployments.Find(cmd.Pattern) == nil {
		return record.Refuse(record.NotFound, "there is no deployment %.200s", cmd.Pattern)
	}
	calls := s.live.CallsIn(cmd.Pattern)
	anyMethod := func(string) bool { return true }
	if needed := s.findCaller(cmd.Pattern, calls, anyMethod); needed.caller != "" && !cmd.Force {
		return record.Refuse(record.Conflict, "%s calls %.200s, and needs the deployment: end its calls first, or let --force cancel them%s", needed.caller, needed.method, needed.advice)
	}
	if left := s.cancelCalls(active.PendingEvent{Name: cmd.Pattern}, calls); len(left) > 0 {
		// Later entries cancel the rest. Until then these calls have no deployment, as they would
		// after Load.
		s.switchCalls(left, nil /* version */)
	}
	s.deployments.RemoveVersions(s.Versions(cmd.Pattern), &s.blobs, s.Clock)
	s.deployments.Remove(cmd.Pattern)
	s.dropUnusedAverages()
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
func (s *State) ServiceOf(deployment *record.Deployment) (patterns []string) {
	for _, pattern := range deployment.Together {
		if deployment.SwitchesWith(s.deployments.Find(pattern)) {
			patterns = append(patterns, pattern)
		}
	}
	if len(patterns) <= 1 {
		return nil
	}
	return patterns
}

// These are the command specs of the commands about deployments. The type rules explains the
// fields.

var deployRules = rules[*record.Deploy]{
	needsRight:     mayRun[*record.Deploy],
	checkPatterns:  func(_ *State, token *record.Token, cmd *record.Deploy) record.Result { return token.CoversDeploy(cmd) },
	startsWork:     changesProgram[*record.Deploy],
	lendsRights:    no,
	needsDisk:      never[*record.Deploy], // its uploads add the data
	needsMemory:    never[*record.Deploy],
	holdsFiles:     ruleChecksFiles[*record.Deploy],
	audit:          doNothing[*record.Deploy], // switchPattern adds an event for each pattern
	reviewStranded: doNothing[*record.Deploy],
	continuesLater: never[*record.Deploy],
	inPause:        pauseRefuses[*record.Deploy],
}

var removeDeploymentRules = rules[*record.RemoveDeployment]{
	needsRight:     mayRun[*record.RemoveDeployment],
	checkPatterns:  (*State).coversRemoveDeployment,
	startsWork:     changesProgram[*record.RemoveDeployment],
	lendsRights:    no,
	needsDisk:      never[*record.RemoveDeployment],
	needsMemory:    never[*record.RemoveDeployment],
	holdsFiles:     holdsNoFiles[*record.RemoveDeployment],
	audit:          (*State).auditRemoveDeployment,
	reviewStranded: doNothing[*record.RemoveDeployment],
	continuesLater: (*State).deploymentStillCancels,
	inPause:        pauseRemoves[*record.RemoveDeployment],
}

// changesProgram demands the allowance for programs from a token that changes a deployment.
func changesProgram[C record.Command](*State, C) startedWork {
	return startedWork{options: &record.TaskOptions{Work: string(kinds.Program)}}
}

func (*State) coversRemoveDeployment(token *record.Token, cmd *record.RemoveDeployment) record.Result {
	return token.CoversNamespace(cmd.Pattern)
}

func (s *State) auditRemoveDeployment(cmd *record.RemoveDeployment) {
	s.access.Audit(s.moment(), access.UserEvents, "deployment.remove", cmd.Pattern, "")
}

// deploymentStillCancels reports whether later log entries must cancel further calls of the removed
// deployment.
func (s *State) deploymentStillCancels(cmd *record.RemoveDeployment) bool {
	return s.pending.Cancelled.Has(cmd.Pattern)
}
