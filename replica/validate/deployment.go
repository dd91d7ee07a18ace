package validate

import (
	"cmp"

	"farm/scheduler/record"
)

// checkDeploy checks a deployment, and the further ones that the same command carries.
func checkDeploy(cmd *record.Deploy) *Refusal {
	const noTimeout = 0
	d := &cmd.Deployment
	refusal := cmp.Or(
		checkAttachments(d.Attached),
		checkRequirements(d.Requires, noTimeout),
		checkCapabilities("the deployment requires", d.Needs, record.MaxNeeds))
	for i := range cmd.Others {
		refusal = cmp.Or(refusal, checkDeploy(&cmd.Others[i]))
	}
	return refusal
}
