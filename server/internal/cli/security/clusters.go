package security

import (
	"encoding/json"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// jsonFields returns the members of a message's JSON object, so that others can be added.
func jsonFields(m proto.Message) (map[string]any, error) {
	encoded, err := output.MarshalJSON(m)
	var raw map[string]json.RawMessage
	if err == nil {
		err = json.Unmarshal(encoded, &raw)
	}
	fields := map[string]any{}
	for name, value := range raw {
		fields[name] = value
	}
	return fields, err
}

// printAnswersJSON prints the first answer. In a sharded deployment, it adds the members cluster and otherClusters.
func printAnswersJSON[M proto.Message](w io.Writer, answers []cmdutil.Answer[M]) error {
	if answers[0].Name == "" {
		return output.PrintJSON(w, answers[0].Value)
	}
	objects := make([]map[string]any, len(answers))
	for i, a := range answers {
		var err error
		if objects[i], err = jsonFields(a.Value); err != nil {
			return err
		}
		objects[i]["cluster"] = a.Name
	}
	objects[0]["otherClusters"] = objects[1:]
	return json.NewEncoder(w).Encode(objects[0])
}
