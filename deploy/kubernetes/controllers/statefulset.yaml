apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: regentd
spec:
  serviceName: regentd
  replicas: 3
  # No pod is ready without a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: regentd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: regentd}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: regentd}
      containers:
      - name: regentd
        image: regent
        command: [sh, /etc/regent/start]
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        ports:
        - {name: http, containerPort: 7413}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        # Without a leader, a member is not ready but still live: a restart would not
        # help.
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTPS}
          periodSeconds: 5
        livenessProbe:
          httpGet: {path: '/health?live', port: http, scheme: HTTPS}
          initialDelaySeconds: 30
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        resources:
          requests: {cpu: 250m, memory: 256Mi}
        volumeMounts:
        - {name: state, mountPath: /var/lib/regentd}
        - {name: config, mountPath: /etc/regent}
        - {name: pki-1, mountPath: /pki/1}
        - {name: pki-2, mountPath: /pki/2}
        - {name: pki-3, mountPath: /pki/3}
        - {name: run, mountPath: /run/regentd}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: config, configMap: {name: regentd}}
      - {name: pki-1, secret: {secretName: regentd-1, defaultMode: 0440}}
      - {name: pki-2, secret: {secretName: regentd-2, defaultMode: 0440}}
      - {name: pki-3, secret: {secretName: regentd-3, defaultMode: 0440}}
      - {name: run, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
  - metadata:
      name: state
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: regentd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: regentd}
