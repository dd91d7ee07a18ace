package replica

import (
	"errors"
	"slices"
	"testing"
)

func TestAdvertisedAddresses(t *testing.T) {
	for _, c := range []struct{ listen, raft, advertise, advertiseRaft, wantAPI, wantRaft string }{
		{"10.0.0.1:1", "10.0.0.1:2", "", "", "", ""}, // the nodes advertise their listen addresses
		{"0.0.0.0:1", "10.0.0.1:2", "", "", "10.0.0.1:1", ""},
		{":1", "[::]:2", "host:9", "", "host:9", "host:2"},
		{"[::]:1", "0.0.0.0:2", "a:1", "b:2", "a:1", "b:2"},
	} {
		cfg := Config{Data: "d", Listen: c.listen, Raft: c.raft, Advertise: c.advertise, AdvertiseRaft: c.advertiseRaft}
		if err := cfg.Validate(); err != nil || cfg.Advertise != c.wantAPI || cfg.AdvertiseRaft != c.wantRaft {
			t.Errorf("%+v: %q and %q are advertised, %v", c, cfg.Advertise, cfg.AdvertiseRaft, err)
		}
	}
	for _, cfg := range []Config{
		{Listen: "0.0.0.0:1", Raft: ":2"},
		{Listen: "0.0.0.0:0", Raft: "10.0.0.1:2"},
		{Listen: "10.0.0.1:1", Raft: "10.0.0.1:2", Advertise: "0.0.0.0:1"},
	} {
		cfg.Data = "d"
		if err := cfg.Validate(); !errors.Is(err, ErrConfig) {
			t.Errorf("%+v: %v", cfg, err)
		}
	}
}

func TestCertificateNamesTheServiceOfAPod(t *testing.T) {
	for host, want := range map[string][]string{
		"farm-0.farm-peers.shop.svc":             {"farm.shop", "farm.shop.svc", "farm.shop.svc.cluster.local"},
		"farm-0.farm-peers.shop.svc.example.org": {"farm.shop", "farm.shop.svc", "farm.shop.svc.example.org"},
		"lab7.physics.example.org":               nil,
		"10.0.0.1":                               nil,
	} {
		cfg := Config{Listen: ":7401", Advertise: host + ":7401"}
		if got := cfg.webHosts(); !slices.Equal(got, append([]string{host}, want...)) {
			t.Errorf("the certificate of %s has the names %q", host, got)
		}
	}
}
