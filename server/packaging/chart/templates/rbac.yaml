{{- if .Values.rbac.listPods }}
{{- /* Releases in different namespaces can have the same name. */}}
{{- $name := printf "%s:%s:list-pods" (include "zooscope.name" .) .Release.Namespace }}
# A Role is not enough: only a list of all namespaces shows that no other pod has the same address.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "zooscope.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "zooscope.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ quote $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "zooscope.serviceAccount" . | quote }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
