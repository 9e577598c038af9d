apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chorus
  labels:
    app.kubernetes.io/name: chorus
    app.kubernetes.io/component: replica
spec:
  serviceName: chorus
  replicas: 3
  # The founders need each other, at the first start and after a power cut.
  podManagementPolicy: Parallel
  # A rolling update does not wait for pods that were unready before, and could stop a second voter. So a pod is updated only
  # when it is deleted, which Client cluster upgrade does in a safe order.
  updateStrategy:
    type: OnDelete
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: chorus
      app.kubernetes.io/component: replica
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chorus
        app.kubernetes.io/component: replica
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "18000"
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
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
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: chorus
                  app.kubernetes.io/component: replica
      containers:
        - name: replica
          image: chorus
          command:
            - Kvstore
            # Not as a variable: Client load in this container would take it for a size.
            - -data=/data/node
            # The first voters. A further pod joins them by itself. One with a new volume needs Client members replace.
            - -peer=$(SET)-0=$(SET)-0.$(SET).$(POD_NAMESPACE).svc:12000
            - -peer=$(SET)-1=$(SET)-1.$(SET).$(POD_NAMESPACE).svc:12000
            - -peer=$(SET)-2=$(SET)-2.$(SET).$(POD_NAMESPACE).svc:12000
            - -join=$(SET).$(POD_NAMESPACE).svc:13000
          env:
            # The name of this StatefulSet and its Service. Each group of a sharded store has its own.
            - {name: SET, value: chorus}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: CHORUS_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - {name: CHORUS_ADVERTISE, value: $(CHORUS_ID).$(SET).$(POD_NAMESPACE).svc}
            - {name: CHORUS_PORT, value: "0.0.0.0:11000"}
            - {name: CHORUS_RAFT, value: "0.0.0.0:12000"}
            - {name: CHORUS_HJOIN, value: "0.0.0.0:13000"}
            - {name: CHORUS_HTTP, value: "0.0.0.0:18000"}
          ports:
            - {name: clients, containerPort: 11000}
            - {name: raft, containerPort: 12000}
            - {name: join, containerPort: 13000}
            - {name: transfer, containerPort: 14000}
            - {name: feed, containerPort: 16000}
            - {name: http, containerPort: 18000}
          # Opening a large state takes minutes; /livez answers meanwhile, and depends on no other pod.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            failureThreshold: 3
          lifecycle:
            # Services forget the address first; then SIGTERM hands the leadership over.
            preStop:
              exec:
                command: [sleep, "3"]
          # No limit for the processor: a replica that is held back for longer than an election timeout loses the leadership.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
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
  # The volumes stay when the cluster is removed. A voter with a new volume is a new node: docs/operations.md, "Replace a node".
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
