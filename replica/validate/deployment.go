package validate

import (
	"cmp"

	"farm/scheduler"
)

func deploy(c *scheduler.Deploy) *Refusal {
	d := &c.Deployment
	err := cmp.Or(attachments(d.Attached), requirements(d.Requires, 0), capabilities("the deployment requires", d.Needs, scheduler.MaxNeeds))
	for i := range c.Others {
		err = cmp.Or(err, deploy(&c.Others[i]))
	}
	return err
}
