// Command dashboards writes Holdfast's Grafana dashboards to the directory given as its argument.
package main

import (
	"encoding/json"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

// gridWidth is the number of columns in Grafana's layout.
const gridWidth = 24

var datasource = common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}

// A row is one line of panels of equal width.
type row struct {
	title  string
	panels []panel
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: dashboards DIR")
	}
	for title, rows := range map[string][]row{"Locks": locks, "Consensus": consensus, "System": system} {
		if err := write(os.Args[1], title, rows); err != nil {
			log.Fatalf("%s dashboard: %v", title, err)
		}
	}
}

func write(dir, title string, rows []row) error {
	name := strings.ToLower(title)
	//nolint:staticcheck // The newer schema cannot be imported into Grafana 11 or earlier.
	builder := dashboard.NewDashboardBuilder("Holdfast / "+title).
		Uid("holdfast-"+name).Tags([]string{"holdfast"}).
		Time("now-1h", "now").Refresh("30s").Tooltip(dashboard.DashboardCursorSyncCrosshair).
		Link(dashboard.NewDashboardLinkBuilder("Holdfast").Type(dashboard.DashboardLinkTypeDashboards).
			Tags([]string{"holdfast"}).IncludeVars(true).KeepTime(true)).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Label("Data source").Type("prometheus")).
		WithVariable(dashboard.NewQueryVariableBuilder("cluster").Label("Cluster").Datasource(datasource).
			Query(dashboard.StringOrMap{String: new(`label_values(up{job="holdfast"}, cluster)`)}).
			Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc))
	var id uint32
	for _, r := range rows {
		id++
		builder.WithRow(dashboard.NewRowBuilder(r.title).Id(id))
		for _, p := range r.panels {
			id++
			builder.WithPanel(p(id, gridWidth/uint32(len(r.panels))))
		}
	}
	built, err := builder.Build()
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(built, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".json"), append(data, '\n'), 0o644)
}
