apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "zooscope.metadata" . | nindent 2 }}
spec:
  # Plans, approvals and the audit log belong to one process, which locks the data folder.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "zooscope.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "zooscope.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        # A changed configuration restarts the pod.
        checksum/config: {{ include "zooscope.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "zooscope.serviceAccount" . | quote }}
      automountServiceAccountToken: {{ include "zooscope.needsToken" . | empty | not }}
      enableServiceLinks: false
      # After `drain_s`, the console waits up to 20 seconds for its requests and tasks.
      terminationGracePeriodSeconds: {{ add .Values.config.drain_s 25 }}
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
      {{- with $value }}
      {{ $key }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: zooscope
          {{- if .Values.image.digest }}
          image: {{ print .Values.image.repository "@" .Values.image.digest | quote }}
          {{- else }}
          image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
          {{- end }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - { name: ZOOSCOPE_CONFIG, value: /etc/zooscope/zooscope.toml }
            - { name: ZOOSCOPE_LOG_FORMAT, value: json }
            - { name: ZOOSCOPE__DATA_DIR, value: /data }
            # The image sets this variable, which overrides the file.
            - { name: ZOOSCOPE__LISTEN, value: {{ quote .Values.config.listen }} }
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: console, containerPort: 9180 }
            - { name: ops, containerPort: 9181 }
          # The first start of a new version upgrades the data folder before it answers.
          startupProbe:
            httpGet: { path: /healthz, port: ops }
            periodSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: { path: /readyz, port: ops }
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /healthz, port: ops }
            timeoutSeconds: 5
          # `kubectl describe` then shows why a start failed.
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: config, mountPath: /etc/zooscope, readOnly: true }
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- range $index, $secret := .Values.secrets }}
            - { name: secret-{{ $index }}, mountPath: /secrets/{{ $secret }}, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ include "zooscope.name" . }} }
        - name: data
          {{- if .Values.persistence.enabled }}
          persistentVolumeClaim: { claimName: {{ include "zooscope.claim" . | quote }} }
          {{- else }}
          emptyDir: {}
          {{- end }}
        - name: tmp
          emptyDir: {}
        {{- range $index, $secret := .Values.secrets }}
        - name: secret-{{ $index }}
          # The console refuses a secret with the default mode 0644.
          secret: { secretName: {{ quote $secret }}, defaultMode: 0440 }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
