package locktable_test

import "github.com/holdfast-dev/holdfast/server/internal/locktable"

var placementStates = map[string]locktable.PlacementState{
	"serving": locktable.Serving, "draining": locktable.Draining, "lapsed": locktable.Lapsed,
	"revoking": locktable.Revoking, "sealed": locktable.Sealed, "away": locktable.Away,
}

// shardingCommand reads a command of HF-30. It returns nil for other verbs.
func shardingCommand(in *inputLine) locktable.Command {
	guard := locktable.IncarnationGuard{
		Epoch: uint32(in.number("epoch", 0)), DirectoryID: in.text("directory", ""), DirectoryEpoch: uint32(in.number("directory-epoch", 0)),
	}
	floor := uint64(in.number("floor", 0))
	switch in.verb {
	case "shard":
		return &locktable.EnableSharding{Name: in.next(), IsDirectory: in.next() == "directory"}
	case "attach":
		return &locktable.AttachDirectory{Guard: guard, DirectoryID: in.next(), DirectoryEpoch: uint32(in.parseInt(in.next()))}
	case "reconcile":
		return &locktable.Reconcile{Guard: guard, TokenFloor: floor}
	case "place":
		generation := uint64(in.parseInt(in.next()))
		if state, ok := placementStates[in.next()]; ok {
			return &locktable.SetPlacement{
				Guard: guard, TokenFloor: floor, Placement: locktable.Placement{Namespace: in.text("ns", "default"), Generation: generation, State: state},
			}
		}
	}
	return nil
}
