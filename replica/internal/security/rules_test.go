package security

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"farm/internal/api"
)

func TestEachRequestHasARule(t *testing.T) {
	operations := (&api.Call{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range operations.Len() {
		c := &api.Call{}
		c.ProtoReflect().Mutable(operations.Get(i))
		if ruleOf(c).right == 0 {
			t.Errorf("%s has no rule", operations.Get(i).Name())
		}
	}
	server := grpc.NewServer()
	defer server.Stop()
	api.RegisterFarmServer(server, api.UnimplementedFarmServer{})
	api.RegisterWorkersServer(server, api.UnimplementedWorkersServer{})
	api.RegisterPeersServer(server, api.UnimplementedPeersServer{})
	api.RegisterPartsServer(server, api.UnimplementedPartsServer{})
	api.RegisterCopiesServer(server, api.UnimplementedCopiesServer{})
	healthpb.RegisterHealthServer(server, health.NewServer())
	reflection.Register(server)
	for name, info := range server.GetServiceInfo() {
		for _, m := range info.Methods {
			if _, ok := methodRules["/"+name+"/"+m.Name]; !ok {
				t.Errorf("%s/%s has no rule", name, m.Name)
			}
		}
	}
}
