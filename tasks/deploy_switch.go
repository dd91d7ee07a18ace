package tasks

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"farm/internal/api"
	"farm/internal/program/deploycheck"
	"farm/internal/value/schema"
	"farm/tasks/internal/payload"
)

// This file checks the new versions of a deployment or rollback against the present ones, and asks
// the farm to switch. A service is the patterns that switch together. A refusal is a finding that
// stops the switch, unless the user accepts it by its name or forces the switch.

const (
	// searchedNamespaces is the number of names among which a new pattern looks for namespaces that
	// had no deployment.
	searchedNamespaces = 1000
	// namespaceReaders is the number of these namespaces that the check reads at once.
	namespaceReaders = 16
)

// serviceUpdate has the new version of each pattern of a service.
type serviceUpdate struct {
	versions []version
	parcels  []*payload.Parcel      // the executables and files to upload
	readers  func() payload.Readers // tells which settings the new code uses; nil for a rollback
	// These findings do not depend on the present versions.
	refusals, warnings []string

	accept []string
	force  bool
}

// version is a version of a deployment before its check.
type version struct {
	*api.Deployment
	description *schema.Description
}

// switchTo checks versions against the present ones, and deploys them. The farm refuses them if a
// present version has changed meanwhile, and then the check begins again.
func (c *Client) switchTo(ctx context.Context, next serviceUpdate) (*DeploymentInfo, error) {
	present, err := c.presentVersions(ctx, next)
	if err != nil {
		return nil, err
	}
	for range maxDeployRounds {
		info, refusal := c.checkAndReplace(ctx, present, next)
		if !errors.Is(refusal, ErrConflict) {
			return info, refusal
		}
		base := present
		if present, err = c.presentVersions(ctx, next); err != nil {
			return nil, err
		}
		// No version has changed, so the conflict has another cause.
		if slices.EqualFunc(base, present, func(a, b *api.Deployment) bool { return a.GetVersion() == b.GetVersion() }) {
			return nil, refusal
		}
	}
	return nil, fmt.Errorf("%w: other clients have deployed %d versions meanwhile; try again", ErrConflict, maxDeployRounds)
}

// presentVersions returns the version that each new one replaces, or nil for a first one.
func (c *Client) presentVersions(ctx context.Context, next serviceUpdate) (list []*api.Deployment, err error) {
	for _, v := range next.versions {
		present, err := c.deploymentIfAny(ctx, v.Pattern)
		if err == nil && present == nil {
			present, err = c.narrowerDeployment(ctx, v)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, present)
	}
	return list, nil
}

// narrowerDeployment returns the deployment that a new pattern widens, or nil.
func (c *Client) narrowerDeployment(ctx context.Context, next version) (*api.Deployment, error) {
	all, err := c.Deployments(ctx)
	if err != nil {
		return nil, err
	}
	included := slices.DeleteFunc(all, func(d *DeploymentInfo) bool { return !patternIncludes(next.Pattern, d.Pattern) })
	switch {
	case len(included) == 0:
		return nil, nil
	case included[0].Pattern == next.Pattern: // another client has just created it
		return c.deploymentIfAny(ctx, next.Pattern)
	case len(included) > 1:
		return nil, fmt.Errorf("%w: %s includes the deployments %s and %s, but it can continue the versions of only one: "+
			"keep their patterns, and add further ones with --ns", ErrConflict, next.Pattern, included[0].Pattern, included[1].Pattern)
	case included[0].Source != next.Source: // a careless pattern must not take over another service
		return nil, fmt.Errorf("%w: %s includes the deployment %s, which runs the package %s: "+
			"choose another pattern, or deploy this package to %[3]s first", ErrConflict, next.Pattern, included[0].Pattern, included[0].Source)
	}
	return c.deploymentIfAny(ctx, included[0].Pattern)
}

// patternIncludes reports whether a pattern matches a name, or all names of another pattern.
func patternIncludes(pattern, other string) bool {
	matches, _ := path.Match(pattern, other) // the star is the only special character of a pattern
	return matches
}

// checkAndReplace is one round of switchTo. The present versions are in the order of the new ones.
func (c *Client) checkAndReplace(ctx context.Context, present []*api.Deployment, next serviceUpdate) (*DeploymentInfo, error) {
	var requests []*api.Deploy
	refusals, warnings := slices.Clone(next.refusals), slices.Clone(next.warnings)
	for i, v := range next.versions {
		request, verdict, err := compareVersions(present[i], v, next.readers)
		if err != nil {
			return nil, err
		}
		requests = append(requests, request)
		refusals = appendMissing(refusals, verdict.Refusals)
		warnings = appendMissing(warnings, verdict.Warnings)
		// The fields that the namespaces from before the deployment would lose.
		lost, remarks := c.checkUndeployed(ctx, v, present[i].GetPattern())
		refusals, warnings = appendMissing(refusals, lost), appendMissing(warnings, remarks)
	}
	if err := next.checkAccepted(refusals); err != nil {
		return nil, err
	}
	msg := requests[0] // the request for the first pattern carries those for the others
	msg.Others = requests[1:]
	call := &api.Call{Op: &api.Call_Deploy{Deploy: msg}}
	r, err := c.farm.Payload.Do(ctx, call, next.parcels)
	// The first request, without Force, has shown what force overrides.
	if next.force && errors.Is(err, ErrConflict) {
		refusals = append(refusals, err.Error())
		msg.Force = true
		r, err = c.farm.Payload.Do(ctx, call, next.parcels)
	}
	if err != nil {
		return nil, err
	}
	info := newDeployment(r.GetDeployment())
	info.Unchanged = info.Version == msg.Base
	info.Warnings, info.Overridden = warnings, refusals
	return info, nil
}

// appendMissing appends the texts that a list lacks, because the patterns of a service often have
// the same findings.
func appendMissing(list, texts []string) []string {
	for _, text := range texts {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}

// checkAccepted returns an error with the refusals that the user has not accepted.
func (s serviceUpdate) checkAccepted(refusals []string) error {
	var list strings.Builder
	for _, refusal := range refusals {
		if name := deploycheck.NameOf(refusal); !s.force && !slices.Contains(s.accept, name) {
			fmt.Fprintf(&list, "  %s\n    if that does no harm, add --accept %s\n", refusal, name)
		}
	}
	if list.Len() == 0 {
		return nil
	}
	remedy := "docs/types.md has these steps"
	if s.versions[0].Restores != 0 {
		remedy = "instead of a rollback, you can deploy the earlier source with these changes"
	}
	return fmt.Errorf("%w: this version could lose stored state or give wrong results:\n%s%s; in Go, the field Accept takes the place of --accept",
		ErrConflict, &list, remedy)
}

// revertsCode reports whether a version is a rollback to code that is older than the present code.
// A second rollback in a row does not count, because it brings back what the first one has undone.
func (v version) revertsCode(present *api.Deployment) bool {
	if v.Restores == 0 || present == nil {
		return false
	}
	// origin follows rollbacks to the version that first had the code.
	origin := func(number uint64) uint64 {
		for _, kept := range append([]*api.Deployment{present}, present.Earlier...) { // the newest first
			if kept.Version == number && kept.Restores != 0 {
				number = kept.Restores
			}
		}
		return number
	}
	return origin(v.Restores) < origin(present.Version)
}

// compareVersions returns the request for a version, and the verdict about it. present can be nil.
func compareVersions(present *api.Deployment, next version, readers func() payload.Readers) (msg *api.Deploy, verdict deploycheck.Verdict, err error) {
	var before *schema.Description
	var decodeErr error
	if present != nil {
		before, decodeErr = deploycheck.Decode(present.Description)
	}
	verdict = deploycheck.CompareAs(next.Type, before, next.description, next.revertsCode(present))
	if decodeErr != nil {
		verdict.Refusals = slices.Insert(verdict.Refusals, 0, "nothing was checked: "+decodeErr.Error())
	}
	if before != nil {
		refusals, warnings := droppedSettings(version{Deployment: present, description: before}, next, readers)
		verdict.Refusals, verdict.Warnings = append(verdict.Refusals, refusals...), append(verdict.Warnings, warnings...)
	}
	msg = &api.Deploy{Deployment: next.Deployment, Base: present.GetVersion(), Changed: verdict.Changed}
	if present != nil && present.Pattern != next.Pattern {
		msg.Widens = present.Pattern
		verdict.Warnings = append(verdict.Warnings, fmt.Sprintf("%s takes over the deployment %s with its versions and timers: use the wider pattern from now on", next.Pattern, present.Pattern))
	}
	// Keep the stored bytes, because another client can compress the same description differently.
	if reflect.DeepEqual(before, verdict.Description) {
		next.Description = present.Description
		return msg, verdict, nil
	}
	next.Description, err = deploycheck.Encode(verdict.Description)
	return msg, verdict, err
}

// checkUndeployed checks the namespaces that exist before their first deployment. presentPattern is
// the pattern of the present version, or empty.
func (c *Client) checkUndeployed(ctx context.Context, next version, presentPattern string) (refusals, warnings []string) {
	if next.Pattern == presentPattern {
		return nil, nil
	}
	q := &api.ListNamespaces{Pattern: next.Pattern, Limit: searchedNamespaces}
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListNamespaces{ListNamespaces: q}})
	// Skip the namespaces that the present version already serves.
	undeployed := slices.DeleteFunc(r.GetNamespaces().GetNamespaces(), func(ns *api.Namespace) bool { return patternIncludes(presentPattern, ns.Name) })
	lost := make([][]string, len(undeployed))
	var readers errgroup.Group
	readers.SetLimit(namespaceReaders)
	for i, ns := range undeployed {
		readers.Go(func() error {
			shown, err := c.Namespace(ns.Name).read(ctx, &api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: ns.Name}}})
			lost[i] = deploycheck.LostFields(next.description, shown.GetNamespace())
			return err
		})
	}
	isComplete := readers.Wait() == nil && err == nil && !r.GetNamespaces().GetMore()
	switch {
	case !isComplete:
		warnings = []string{"namespaces may exist already; farm could not check whether the program has the fields of all of them"}
	case len(undeployed) > 0:
		const text = "namespaces such as %s exist already; farm has checked only the names of their fields, because they had no deployment"
		warnings = []string{fmt.Sprintf(text, undeployed[0].Name)}
	}
	return slices.Concat(lost...), warnings
}
