package product

import "time"

func Pause() { time.Sleep(time.Second) }
