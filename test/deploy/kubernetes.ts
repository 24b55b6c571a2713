import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
} from 'node:fs';
import { join } from 'node:path';

import { parseAllDocuments } from 'yaml';

import { root } from '../project/program.js';
import type { Container } from './hosts.js';

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

interface PodContainer {
  readonly name: string;
  readonly image: string;
  readonly command: readonly string[];
  readonly env?: readonly Variable[];
  readonly envFrom?: readonly { readonly configMapRef: { readonly name: string } }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly startupProbe?: Probe;
  readonly livenessProbe?: Probe;
  readonly readinessProbe?: Probe;
}

interface Volume {
  readonly name: string;
  readonly secret?: { readonly secretName: string; readonly defaultMode: number };
  readonly persistentVolumeClaim?: { readonly claimName: string };
}

export interface PodSpec {
  readonly securityContext: { readonly runAsUser: number; readonly fsGroup: number };
  readonly initContainers?: readonly PodContainer[];
  readonly containers: readonly PodContainer[];
  readonly volumes: readonly Volume[];
}

export interface StatefulSet {
  readonly spec: {
    readonly replicas: number;
    readonly template: { readonly spec: PodSpec };
    readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[];
  };
}

export interface CronJob {
  readonly spec: {
    readonly jobTemplate: { readonly spec: { readonly template: { readonly spec: PodSpec } } };
  };
}

/**
 * Returns the object of the given kind from a file in deploy/kubernetes. Omit `kind` for a patch, which has
 * none.
 */
export function manifest(file: string, kind?: string): unknown {
  const text = readFileSync(join(root, 'deploy/kubernetes', file), 'utf8');
  const objects = parseAllDocuments(text).map((document) => document.toJS() as { readonly kind?: string });
  const found = objects.filter((object) => object.kind === kind);
  if (found.length !== 1) throw new Error(`${file} has ${found.length} objects of kind ${kind}`);
  return found[0];
}

/** Emulates as much of `kubectl patch` as this patch needs. */
export function patched(spec: PodSpec, patch: Pick<PodSpec, 'initContainers' | 'volumes'>): PodSpec {
  return { ...spec, ...patch, volumes: [...spec.volumes, ...patch.volumes] };
}

/** Translates a pod spec into containers, as a kubelet would. */
export class Pod {
  readonly #spec: PodSpec;
  /** Field values, keyed by `fieldPath`. */
  readonly #fields: Readonly<Record<string, string>>;
  /** The local directory of each volume. */
  readonly #volumes: Readonly<Record<string, string>>;

  /**
   * @param folder the directory that holds the disks and the certificates
   * @param claims the volumes that the StatefulSet creates for this pod
   */
  constructor(
    spec: PodSpec,
    {
      fields,
      folder,
      claims = {},
    }: { fields: Record<string, string>; folder: string; claims?: Record<string, string> },
  ) {
    const group = spec.securityContext.fsGroup;
    const all = spec.volumes.map(({ name, secret, persistentVolumeClaim: claim }) => [
      name,
      secret ? secretFolder(folder, secret, group) : disk(folder, claim?.claimName ?? '', group),
    ]);
    const own = Object.entries(claims).map(([name, claim]) => [name, disk(folder, claim, group)]);
    this.#spec = spec;
    this.#fields = fields;
    this.#volumes = Object.fromEntries([...all, ...own]) as Record<string, string>;
  }

  /** The init containers, in order. Each must run to completion. */
  get initContainers(): readonly Container[] {
    return (this.#spec.initContainers ?? []).map((each) => this.#container(each));
  }

  get containers(): readonly Container[] {
    return this.#spec.containers.map((each) => this.#container(each));
  }

  /** Returns the URL of a probe, as seen from inside the first container. */
  probe(kind: 'startupProbe' | 'livenessProbe' | 'readinessProbe'): string {
    const [container] = this.#spec.containers;
    const { path, port } = container![kind]!.httpGet;
    const number = container!.ports!.find(({ name }) => name === port)!.containerPort;
    return `http://127.0.0.1:${number}${path}`;
  }

  #container({ image, command, env: variables = [], volumeMounts }: PodContainer): Container {
    const env: Record<string, string> = {};
    const expand = (text: string): string =>
      text.replace(/\$\((\w+)\)/g, (reference, name: string) => env[name] ?? reference);
    for (const { name, value = '', valueFrom } of variables)
      env[name] = valueFrom ? this.#field(valueFrom.fieldRef.fieldPath) : expand(value);
    const mounts = volumeMounts.map(({ name, mountPath }) => [mountPath, this.#volumes[name]]);
    return {
      image,
      env,
      command: command.map(expand),
      mounts: Object.fromEntries(mounts) as Record<string, string>,
      user: this.#spec.securityContext.runAsUser,
    };
  }

  #field(path: string): string {
    const value = this.#fields[path];
    if (value === undefined) throw new Error(`no field ${path}`);
    return value;
  }
}

/** Creates a volume that is owned by root and writable by the pod's group, as `fsGroup` specifies. */
function disk(folder: string, claim: string, group: number): string {
  const path = join(folder, 'disks', claim);
  mkdirSync(path, { recursive: true });
  chownSync(path, 0, group);
  chmodSync(path, 0o2775);
  return path;
}

/** @param secret its name determines its files: `etcd-member` contains `ca.crt` and `member.*` */
function secretFolder(folder: string, secret: NonNullable<Volume['secret']>, group: number): string {
  const path = join(folder, 'secrets', secret.secretName);
  if (existsSync(path)) return path; // a member may be reading it
  mkdirSync(path, { recursive: true });
  const own = secret.secretName.replace('etcd-', '');
  for (const file of readdirSync(join(folder, 'certificates'))) {
    if (file !== 'ca.crt' && !file.startsWith(`${own}.`)) continue;
    copyFileSync(join(folder, 'certificates', file), join(path, file));
    chownSync(join(path, file), 0, group);
    chmodSync(join(path, file), secret.defaultMode);
  }
  return path;
}
