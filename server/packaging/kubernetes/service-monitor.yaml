# For the Prometheus Operator.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: zooscope
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: zooscope
  endpoints:
    - port: ops
      interval: 15s
