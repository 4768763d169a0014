package com.example;

/** The service of the run. */
public interface Orders {
    /** The address of the provider that answers. */
    String provider();
}
