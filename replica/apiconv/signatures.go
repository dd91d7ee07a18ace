package apiconv

import (
	"farm/internal/api"
	"farm/internal/program/deploycheck"
	"farm/scheduler"
	"farm/scheduler/record"
)

// listMethods returns a view of the methods that the deployment of a namespace has. A token with
// the right for only this namespace may read it, so the view omits the deployment's settings and
// the fields of its type.
func listMethods(namespace, by string) View {
	return func(s *scheduler.State) *api.Reply {
		if !seesDeployment(s, by, namespace) {
			return ErrorReply(api.Code_DENIED, "token %s does not apply to namespace %.200s", by, namespace)
		}
		d := s.DeploymentOf(namespace)
		if d == nil {
			return ErrorReply(api.Code_NOT_FOUND, `namespace %.200s has no deployment: use "farm deploy"`, namespace)
		}
		// The signatures come from the field Description, which only the results of Versions have.
		versions := s.Versions(d.Pattern)
		newest := versions[len(versions)-1]
		return deploymentReply(&api.Deployment{Pattern: d.Pattern, Version: d.Version, Type: d.Type, Methods: d.Methods,
			Signatures: describeSignatures(newest)})
	}
}

// describeSignatures describes the methods of a version. It returns nil if this build cannot read
// the description.
func describeSignatures(d *record.Deployment) (list []*api.Signature) {
	description, err := deploycheck.Decode(d.Description)
	if err != nil {
		return nil
	}
	for _, sig := range deploycheck.Signatures(description) {
		list = append(list, &api.Signature{
			Method:   sig.Method,
			Text:     sig.Text,
			IsString: sig.IsString,
			Nullable: sig.Nullable,
			Variadic: sig.Variadic,
			Read:     sig.Read,
		})
	}
	return list
}
