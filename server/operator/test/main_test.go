package test

import (
	"log"
	"os"
	"testing"

	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

var env testenv.Env

func TestMain(m *testing.M) {
	code := 1
	if err := env.Start("../../deploy/operator/crds"); err != nil {
		log.Print(err)
	} else if err := env.Install("../../deploy/operator/operator.yaml"); err != nil {
		log.Print(err)
	} else {
		code = m.Run()
	}
	env.Stop()
	os.Exit(code)
}
