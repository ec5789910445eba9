// Wraps the application's functions, so that a closed client can release them.
//
// Whatever the module refers to is a root for the garbage collector. If a function's scope has a pool or an unfinished
// `watch`, which in turn holds the module's client, no finalizer could free either of them.

/** The function that each wrapper calls. @type {WeakMap<Function, Function>} */
const targets = new WeakMap();

/** Returns a function that calls `target` until it is passed to `detach`. @param {Function} target */
export function detachable(target) {
  /** @param {unknown[]} values @returns {unknown} */
  const wrapper = (...values) => {
    const current = targets.get(wrapper);
    if (!current) throw new Error("the client is closed");
    return current(...values);
  };
  targets.set(wrapper, target);
  return wrapper;
}

/** Releases the function that `wrapper` calls. @param {Function} wrapper */
export function detach(wrapper) {
  targets.delete(wrapper);
}

/**
 * Returns the function that `wrapper` calls. Any other function is returned unchanged.
 * @template {Function} F @param {F} wrapper
 */
export function unwrap(wrapper) {
  return /** @type {F} */ (targets.get(wrapper) ?? wrapper);
}
