package locktable_test

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

var placementStates = map[string]lockcmd.PlacementState{
	"serving": lockcmd.Serving, "draining": lockcmd.Draining, "lapsed": lockcmd.Lapsed,
	"revoking": lockcmd.Revoking, "sealed": lockcmd.Sealed, "away": lockcmd.Away,
}

// shardingCommand reads a command of HF-30. It returns nil for other verbs.
func shardingCommand(in *inputLine) lockcmd.Command {
	guard := lockcmd.IncarnationGuard{
		Epoch: uint32(in.number("epoch", 0)), DirectoryID: in.text("directory", ""), DirectoryEpoch: uint32(in.number("directory-epoch", 0)),
	}
	floor := uint64(in.number("floor", 0))
	switch in.verb {
	case "shard":
		return &lockcmd.EnableSharding{Name: in.next(), IsDirectory: in.next() == "directory"}
	case "attach":
		return &lockcmd.AttachDirectory{Guard: guard, DirectoryID: in.next(), DirectoryEpoch: uint32(in.parseInt(in.next()))}
	case "reconcile":
		return &lockcmd.Reconcile{Guard: guard, TokenFloor: floor}
	case "place":
		generation := uint64(in.parseInt(in.next()))
		if state, ok := placementStates[in.next()]; ok {
			return &lockcmd.SetPlacement{
				Guard: guard, TokenFloor: floor, Placement: lockcmd.Placement{Namespace: in.text("ns", "default"), Generation: generation, State: state},
			}
		}
	}
	return nil
}
