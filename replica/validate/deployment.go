package validate

import (
	"cmp"

	"farm/scheduler"
)

func deploy(c *scheduler.Deploy, farm Farm) *Refusal {
	d := &c.Deployment
	err := cmp.Or(attachments(d.Attached, farm), requirements(d.Requires, 0, farm), capabilities("the deployment requires", d.Needs, scheduler.MaxNeeds))
	for i := range c.Others {
		err = cmp.Or(err, deploy(&c.Others[i], farm))
	}
	return err
}
