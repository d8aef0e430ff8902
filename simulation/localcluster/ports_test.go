package localcluster

import "testing"

// No cluster listens here, so only the reservations can keep the clusters apart.
func TestChooseMembers_clustersShareNoPort(t *testing.T) {
	t.Parallel()
	dir, options := t.TempDir(), Options{Nodes: 3, Endpoints: true}
	chosen := map[int]bool{}
	for range 80 {
		members, err := chooseMembers(dir, options)
		if err != nil {
			t.Fatal(err)
		}
		c := &Cluster{o: options, initialMembers: members}
		for _, m := range members {
			ports := []int{m.HTTPPort, m.RaftPort, m.PGPort}
			for _, endpoint := range c.endpointPorts(m.ID) {
				ports = append(ports, endpoint.Port)
			}
			for _, port := range ports {
				if chosen[port] {
					t.Fatalf("two clusters chose port %d", port)
				}
				chosen[port] = true
			}
		}
	}
}
