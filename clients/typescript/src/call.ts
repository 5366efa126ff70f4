/**
 * The promise of a call that a handler makes on its job. A handler may forget such a call, or be unable to await it,
 * as in a callback. Its error then goes to onUncaught, where that of a plain promise would end the process.
 */
export class Call<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise;

  readonly #onUncaught: (error: unknown) => void;
  readonly #followers: Call<unknown>[] = []; // they get its error
  #hasCatch = false;

  constructor(source: Promise<T>, onUncaught: (error: unknown) => void) {
    super((resolve) => resolve(source));
    this.#onUncaught = onUncaught;
    void super.then(undefined, (error: unknown) => {
      if (!this.#hasCatch && this.#followers.length === 0) onUncaught(error);
    });
  }

  /** The handler awaits it, or has another way to get its error. */
  get isCaught(): boolean {
    return this.#hasCatch || this.#followers.some((follower) => follower.isCaught);
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    if (!onError) return this.#follow(super.then(onValue));
    this.#hasCatch = true;
    return super.then(onValue, onError);
  }

  override finally(onEnd?: (() => void) | null): Promise<T> {
    return this.#follow(super.then().finally(onEnd));
  }

  #follow<U>(next: Promise<U>): Call<U> {
    const follower = new Call(next, this.#onUncaught);
    this.#followers.push(follower);
    return follower;
  }
}
