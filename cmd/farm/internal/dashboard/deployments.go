package dashboard

import (
	"context"
	"strconv"
	"strings"

	"farm/internal/work/taskopts"
	"farm/tasks"
)

func deploymentsPage(ctx context.Context, v *visit) (*screen, error) {
	all, err := cached(ctx, v.account, "deployments", shortTTL, v.client.Deployments)
	if err != nil {
		return nil, err
	}
	list, err := paginate(v, "deployments", all)
	return &screen{Title: "Deployments", Command: "farm deployment list", Every: refreshFor(len(all)), Data: list}, err
}

// deploymentData is a deployment with all kept versions, the present one first.
type deploymentData struct {
	*tasks.DeploymentInfo
	Versions []*tasks.DeploymentInfo
	Calls    *tasks.CallCounts // nil if the deployment has just been removed
}

func deploymentPage(ctx context.Context, v *visit) (*screen, error) {
	pattern := v.arg("pattern")
	deployment, err := cached(ctx, v.account, address("deployment", "pattern", pattern), shortTTL, func(ctx context.Context) (*tasks.DeploymentInfo, error) {
		return v.client.Deployment(ctx, pattern)
	})
	if err != nil {
		return nil, err
	}
	data := deploymentData{DeploymentInfo: deployment, Versions: append([]*tasks.DeploymentInfo{deployment}, deployment.Earlier...)}
	data.Calls, err = cached(ctx, v.account, address("calls", "pattern", pattern), shortTTL, func(ctx context.Context) (*tasks.CallCounts, error) {
		counts, err := v.client.CountCalls(ctx, deployment.Pattern)
		return counts, ignoreNotFound(err)
	})
	if err != nil {
		return nil, err
	}
	return &screen{Title: "Deployment " + pattern, Command: command("deployment show", pattern), Every: refreshFor(len(deployment.Methods)), Data: data}, nil
}

// settingLines returns the settings that a version of a deployment gives to each call, as rows for
// its page.
func settingLines(d *tasks.DeploymentInfo) []taskopts.Line {
	lines := optionLines(&tasks.Task{Labels: d.Labels, CPUs: d.CPUs, Memory: d.Memory, Resources: d.Resources})
	if d.Type != "" {
		lines = append(lines, taskopts.Line{Name: "Type", Text: d.Type})
	}
	if len(d.Together) > 0 {
		lines = append(lines, taskopts.Line{Name: "Together with", Text: strings.Join(d.Together, ", ")})
	}
	if d.Slots > 0 {
		lines = append(lines, taskopts.Line{Name: "Slots", Text: strconv.Itoa(d.Slots)})
	}
	if d.SharedBytes > 0 {
		lines = append(lines, taskopts.Line{Name: "Shared files", Text: byteSize(d.SharedBytes)})
	}
	if len(d.Grants) > 0 {
		lines = append(lines, taskopts.Line{Name: "Grants", Text: strings.Join(d.Grants, ", ")})
	}
	for _, arg := range labelTexts(d.Args) {
		lines = append(lines, taskopts.Line{Name: "Argument", Text: arg})
	}
	return lines
}
