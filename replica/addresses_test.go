package replica

import (
	"errors"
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
