package metrics

import (
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
)

// RegisterDisk exports the space on the file system that contains path, with the given dir label.
func (m *Metrics) RegisterDisk(dir, path string) {
	labels := prometheus.Labels{"dir": dir}
	m.registry.MustRegister(diskCollector{
		path:      path,
		size:      prometheus.NewDesc("holdfast_disk_size_bytes", "Size of the file system.", nil, labels),
		available: prometheus.NewDesc("holdfast_disk_available_bytes", "Space available to unprivileged users.", nil, labels),
	})
}

type diskCollector struct {
	path            string
	size, available *prometheus.Desc
}

func (c diskCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.size
	out <- c.available
}

func (c diskCollector) Collect(out chan<- prometheus.Metric) {
	var fs syscall.Statfs_t
	if syscall.Statfs(c.path, &fs) != nil {
		return // Reporting the error would fail the whole scrape.
	}
	out <- prometheus.MustNewConstMetric(c.size, prometheus.GaugeValue, float64(fs.Blocks)*float64(fs.Bsize))
	out <- prometheus.MustNewConstMetric(c.available, prometheus.GaugeValue, float64(fs.Bavail)*float64(fs.Bsize))
}
