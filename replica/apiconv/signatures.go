package apiconv

import (
	"farm/internal/api"
	"farm/internal/program/deploycheck"
	"farm/scheduler"
	"farm/scheduler/record"
)

// listMethods shows what a caller must know about a deployment. The settings and the fields stay
// hidden from it.
func listMethods(namespace, by string) View {
	return func(s *scheduler.State) *api.Reply {
		if !seesDeployment(s, by, namespace) {
			return Failure(api.Code_DENIED, "token %s does not apply to namespace %.200s", by, namespace)
		}
		d := s.DeploymentOf(namespace)
		if d == nil {
			return Failure(api.Code_NOT_FOUND, `namespace %.200s has no deployment: use "farm deploy"`, namespace)
		}
		versions := s.Versions(d.Pattern) // only these have descriptions
		return deploymentReply(&api.Deployment{Pattern: d.Pattern, Version: d.Version, Type: d.Type, Methods: d.Methods,
			Signatures: signatures(versions[len(versions)-1])})
	}
}

// signatures describes the methods of a version. It returns nil if this build cannot read the
// description.
func signatures(d *record.Deployment) (list []*api.Signature) {
	description, err := deploycheck.Decode(d.Description)
	if err != nil {
		return nil
	}
	for _, s := range deploycheck.Signatures(description) {
		list = append(list, &api.Signature{Method: s.Method, Text: s.Text, IsString: s.IsString, Nullable: s.Nullable, Variadic: s.Variadic, Read: s.Read})
	}
	return list
}
