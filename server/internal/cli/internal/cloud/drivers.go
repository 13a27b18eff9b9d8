//go:build !lite

package cloud

import (
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/blobstore"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/awskms"
)

func init() { OpenBucket, OpenKMS = blobstore.Open, awskms.Open }
