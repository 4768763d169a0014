module zooscope.tests/go-locks

go 1.27

require (
	github.com/go-zookeeper/zk v1.0.4
	github.com/kvtools/valkeyrie v1.0.0
	github.com/kvtools/zookeeper v1.0.2
)
