apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chorus-logger
  labels:
    app.kubernetes.io/name: chorus
    app.kubernetes.io/component: logger
spec:
  serviceName: chorus-logger
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: chorus
      app.kubernetes.io/component: logger
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chorus
        app.kubernetes.io/component: logger
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "18000"
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        runAsGroup: 1654
        fsGroup: 1654
        # Otherwise the kubelet visits every file of the volume at each start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          # Never beside a replica: its disk would be shared.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: chorus
                  app.kubernetes.io/component: replica
      containers:
        - name: logger
          image: chorus
          command: [Logger]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: CHORUS_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - {name: CHORUS_ADVERTISE, value: $(CHORUS_ID).chorus-logger.$(POD_NAMESPACE).svc}
            - {name: CHORUS_RAFT, value: "0.0.0.0:12000"}
            # Several clusters: lists with commas, here and in CHORUS_ID and CHORUS_RAFT.
            - {name: CHORUS_JOIN, value: chorus.$(POD_NAMESPACE).svc:13000}
            - {name: CHORUS_HTTP, value: "0.0.0.0:18000"}
            - {name: CHORUS_LOGFOLDER, value: /data}
          envFrom:
            # CHORUS_BUCKET and the key for it; see docs/bucket.md.
            - secretRef: {name: chorus-bucket, optional: true}
          ports:
            - {name: transfer, containerPort: 14000}
            - {name: feed, containerPort: 16000}
            - {name: http, containerPort: 18000}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            failureThreshold: 3
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
---
apiVersion: v1
kind: Service
metadata:
  name: chorus-logger
  labels:
    app.kubernetes.io/name: chorus
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: chorus
    app.kubernetes.io/component: logger
  ports:
    - {name: transfer, port: 14000}
    - {name: feed, port: 16000}
    - {name: http, port: 18000}
