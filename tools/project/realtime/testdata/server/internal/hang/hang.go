package hang

import (
	"testing"
	"time"
)

func Until(*testing.T) { time.Sleep(time.Second) }
